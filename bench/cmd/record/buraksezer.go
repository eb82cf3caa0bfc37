package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/clusterluck/clusterluck/internal/golden"
)

func buraksezerCases() []golden.Case {
	cs := append(equal("node%d"), special("empty key", names(address, 7), ""))
	// In version 0, point 10 of the first has the label of point 0 of the second.
	cs = append(cs, ties("tie", "node1", "node11")...)
	cs = append(cs, with("FNV", golden.Options{FNV: true}, equal(address))...)
	cs = append(cs, with("tight", golden.Options{Partitions: 1009, Points: 7, Load: 1.05}, equal(address))...)
	return append(cs, with("7 partitions", golden.Options{Partitions: 7}, equal(address)[:2])...)
}

// buraksezer returns the oracle for one version of the module.
func buraksezer(version string) oracle {
	module := "github.com/buraksezer/consistent@" + version
	ask := func(ctx context.Context, dir string, c golden.Case, keys []string) (owners []int, err error) {
		program := filepath.Join(dir, "driver")
		if _, err := os.Stat(program); err != nil {
			if err := buildWith(ctx, module, "./cmd/record/drivers/buraksezer", program); err != nil {
				return nil, err
			}
		}
		var input bytes.Buffer
		encoder := json.NewEncoder(&input)
		if err := errors.Join(encoder.Encode(c), encoder.Encode(keys)); err != nil {
			return nil, err
		}
		cmd := exec.CommandContext(ctx, program)
		cmd.Stdin = &input
		out, err := output(cmd)
		if err != nil {
			return nil, err
		}
		err = json.Unmarshal([]byte(out), &owners)
		return owners, err
	}
	return oracle{module, withFailures(buraksezerCases, failures), ask}
}

// buildWith builds a command of the current module with a copy of go.mod that requires the
// given "path@version".
func buildWith(ctx context.Context, module, command, program string) error {
	dir := filepath.Dir(program)
	modfile := "-modfile=" + filepath.Join(dir, "go.mod")
	for _, args := range [][]string{
		{"cp", "go.mod", "go.sum", dir},
		{"go", "mod", "edit", modfile, "-require=" + module},
		{"go", "build", modfile, "-mod=mod", "-o", program, command},
	} {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "GOWORK=off")
		if _, err := output(cmd); err != nil {
			return err
		}
	}
	return nil
}
