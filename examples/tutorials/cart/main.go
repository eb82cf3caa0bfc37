// Command cart runs steps on two replicas of a shopping cart, and prints their states.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
)

func main() {
	a, b := &Replica{actor: "a"}, &Replica{actor: "b"}
	for _, step := range os.Args[1:] {
		if err := run(a, b, step); err != nil {
			log.Fatalf("%s: %v", step, err)
		}
	}
	for _, r := range []*Replica{a, b} {
		values, _ := r.Read()
		fmt.Printf("%v; a client reads %q\n", r, values)
	}
}

// run performs one step.
func run(a, b *Replica, step string) error {
	switch name, value, _ := strings.Cut(step, "="); name {
	case "a":
		return overwrite(a, value)
	case "b":
		return overwrite(b, value)
	case "delete":
		return overwrite(a, deleted)
	case "resolve":
		return a.Resolve()
	case "sync":
		return errors.Join(send(a, b), send(b, a))
	}
	return errors.New("want a=ITEMS, b=ITEMS, delete, resolve or sync")
}

// overwrite does the work of a client: it reads the cart, and then replaces it.
func overwrite(r *Replica, value string) error {
	_, context := r.Read()
	return r.Write(&context, value)
}

// send stands for the network.
func send(from, to *Replica) error {
	message, err := from.Encode()
	if err != nil {
		return err
	}
	return to.Receive(message)
}
