// Command shardmap demonstrates a controller that reshards data with [hashring.Planner].
// It loads the keys of a file into a replicated store in memory, changes the nodes, and
// executes the planner's steps. After each step, it reads every key from its owner.
//
//	go run ./examples/shardmap -join ams-3 -leave fra-1 -fail ams-1 examples/shardmap/keys.txt
//	go run ./examples/shardmap -leave fra-1 -restart ams-1 -unreadable fra-1 examples/shardmap/keys.txt
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

// A change lists node IDs. The part of an ID before the first hyphen is its zone.
type change struct{ nodes, join, leave, fail, restart, unreadable []string }

// run is the program. It returns the exit code: 0, 1 for a failure, or 2 for
// wrong arguments.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("shardmap", flag.ContinueOnError)
	flags.SetOutput(stderr)
	nodes := flags.String("nodes", "ams-1,ams-2,fra-1,fra-2", "comma-separated node IDs, each as ZONE-NAME")
	join := flags.String("join", "", "IDs of the nodes to add")
	leave := flags.String("leave", "", "IDs of the nodes to drain")
	fail := flags.String("fail", "", "IDs of the nodes that fail during the first copies")
	restart := flags.String("restart", "", "IDs of the nodes that are away during the first step")
	unreadable := flags.String("unreadable", "", "IDs of the nodes from which every copy fails")
	state := flags.String("state", "", "`file` that receives the assignment after each step, for ringbench plan --steps")
	flags.Usage = func() {
		fmt.Fprintln(stderr, "usage: shardmap [-nodes a,b,c] [-join d] [-leave a] [-fail b] [-restart c] FILE    FILE has one key per line; - is standard input")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 2
	}
	if flags.NArg() != 1 || *join+*leave+*fail+*restart == "" {
		flags.Usage()
		return 2
	}
	keys, err := readKeys(flags.Arg(0), stdin)
	if err == nil {
		ch := change{list(*nodes), list(*join), list(*leave), list(*fail), list(*restart), list(*unreadable)}
		err = reshard(stdout, keys, ch, *state)
	}
	if err != nil {
		fmt.Fprintf(stderr, "shardmap: %v\n", err)
		return 1
	}
	return 0
}

func list(ids string) []string {
	return strings.FieldsFunc(ids, func(r rune) bool { return r == ',' })
}

// readKeys returns the lines of a file.
func readKeys(name string, stdin io.Reader) ([]string, error) {
	in := stdin
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	var keys []string
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		if key := strings.TrimSpace(lines.Text()); key != "" {
			keys = append(keys, key)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: no keys", name)
	}
	return keys, nil
}
