// Command clusterluck runs cluster nodes, and inspects and administers running clusters.
// It offers an interactive shell, commands for scripts, and a live web page.
//
// Run clusterluck --help for the commands and the exit codes, and clusterluck demo
// to see a cluster.
//
// This package only assembles the commands: commands.go lists them, root.go runs them, help.go
// describes them, and session*.go is the shell. Each group of commands is a package below
// internal/command, and internal/app is the runtime that they share.
package main

import (
	"os"

	_ "modernc.org/sqlite" // the driver that package database opens
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
