package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
)

// protectInputs returns a usage error if the file at path, which flag names as the
// output, is one of the inputs or the config file. It compares files, not names, so it
// sees through links and a redirected stdin, which is the input "-".
func (e *env) protectInputs(flag, path string, inputs ...string) error {
	output, err := os.Stat(path)
	if err != nil {
		return nil // a new file replaces nothing
	}
	if input, found := e.findInput(output, inputs); found {
		return cli.Usagef("%s %s would overwrite the input %s; write to another file", flag, path, input)
	}
	return nil
}

// protectInputsFromStdout is like [env.protectInputs] for a redirected stdout. A command
// that streams its input would otherwise read its own output until the disk is full.
func (e *env) protectInputsFromStdout(inputs ...string) error {
	f, ok := e.stdout.(*os.File)
	if !ok {
		return nil
	}
	output, err := f.Stat()
	if err != nil {
		return nil // the first write reports the fault
	}
	if input, found := e.findInput(output, inputs); found {
		return cli.Usagef("stdout is redirected to the input %s; write to another file", input)
	}
	return nil
}

// findInput returns the name of the input or config file that is the same file as output.
func (e *env) findInput(output fs.FileInfo, inputs []string) (name string, found bool) {
	if !output.Mode().IsRegular() {
		return "", false // writing to a terminal or a pipe replaces nothing
	}
	for _, input := range slices.Concat(inputs, []string{e.configFile}) {
		info, err := e.statInput(input)
		if err != nil || !os.SameFile(info, output) {
			continue
		}
		if input == "-" {
			return "on stdin", true
		}
		return input, true
	}
	return "", false
}

// statInput describes the input file at path, or stdin for "-".
func (e *env) statInput(path string) (fs.FileInfo, error) {
	if path != "-" {
		return os.Stat(path)
	}
	f, ok := e.stdin.(*os.File)
	if !ok {
		return nil, fs.ErrNotExist
	}
	return f.Stat()
}

// formatByExtension returns the format that a file name implies for every command, or "".
func formatByExtension(path string) string {
	formats := map[string]string{
		".html": "html", ".htm": "html", ".md": "md", ".markdown": "md", ".csv": "csv",
		".json": "json", ".svg": "svg", ".png": "png",
	}
	return formats[strings.ToLower(filepath.Ext(path))]
}

// isFormatName reports whether s names an output format of ringbench, or of a tool
// whose -o flag selects one, such as clusterluck or kubectl.
func isFormatName(s string) bool {
	names := append(reportFormats(), "ndjson", "jsonl", "yaml", "yml", "markdown", "text", "txt", "tsv", "wide")
	return slices.Contains(names, strings.ToLower(s))
}

// checkFormatMixups rejects an output format that was given to -o or --format.
func checkFormatMixups(cmd *cobra.Command) error {
	// A user who also gives --output knows that -o names a file.
	out := cmd.Flags().Lookup("out")
	if out != nil && isFormatName(out.Value.String()) && !cmd.Flags().Changed("output") {
		return cli.Usagef("-o %s: -o names a file; %s; for a file of that name, use -o ./%[1]s", out.Value, outputAdvice(cmd))
	}
	// No bare output format is a valid input format: json and csv need a field.
	format := cmd.Flags().Lookup("format")
	if format != nil && format.Changed && isFormatName(format.Value.String()) {
		return cli.Usagef("--format %s: --format describes the input keys, as in json:.FIELD or csv:COLUMN; %s", format.Value, outputAdvice(cmd))
	}
	return nil
}

// outputAdvice states how to select the output format of cmd.
func outputAdvice(cmd *cobra.Command) string {
	if cmd.Flags().Lookup("output") == nil {
		return cmd.Name() + " has only one output format"
	}
	return "--output selects the output format"
}

// explainOutputFlag adds advice to a flag error whose likely cause is a mix-up of the
// flags for the output file and the output format.
func explainOutputFlag(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		name := unknown.GetSpecifiedName()
		switch {
		case name == "output" && cmd.Flags().Lookup("out") != nil:
			return fmt.Errorf("%w; -o names the output file", err)
		case name == "o" || name == "out" || name == "format" || isFormatName(name):
			return fmt.Errorf("%w; %s", err, outputAdvice(cmd))
		}
	}
	var bad *pflag.InvalidValueError
	if !errors.As(err, &bad) {
		return err
	}
	err = valueError(bad)
	if bad.GetFlag().Name != "output" || !strings.ContainsAny(bad.GetValue(), "./") {
		return err
	}
	if cmd.Flags().Lookup("out") == nil {
		return fmt.Errorf("%w; to write a file, redirect stdout", err)
	}
	return fmt.Errorf("%w; -o names the output file", err)
}
