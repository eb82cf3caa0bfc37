// Command clusterluck runs a node of a cluster, and tells nodes what to do: as an
// interactive shell, as commands for scripts, and as a page in the browser.
//
// Run clusterluck --help for the commands and the exit codes, and clusterluck demo
// to see a cluster.
//
// A command is in the file of its name; commands.go lists them, root.go runs them, and help.go
// describes them. The files verb*.go have those of the JavaScript clusterluck, session*.go the
// shell, serve*.go the node, and target.go the way to the node that flags name.
//
// Of the internal packages, stage runs nodes as processes, lan is the network between them,
// and counter what they count with. soak and chaos make them fail, and history judges what a
// run of chaos wrote down.
package main

import "os"

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
