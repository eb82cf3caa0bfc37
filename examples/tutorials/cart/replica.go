package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// deleted is the tombstone: the value that stands for no cart.
const deleted = "(deleted)"

// codec encodes the siblings of a cart, whose values are strings.
var codec = vectorclock.SiblingsCodec[string]{
	AppendValue: func(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil },
	Value:       func(data []byte) (string, error) { return string(data), nil },
}

// A Replica holds one copy of a shopping cart. It is not safe for concurrent use.
type Replica struct {
	actor string // no other replica may write under this name
	cart  vectorclock.Siblings[string]
}

// Read returns the current values, and the context to pass to Write.
func (r *Replica) Read() (values []string, context vectorclock.Clock) {
	for _, v := range r.cart.Values() {
		if v != deleted {
			values = append(values, v)
		}
	}
	return values, r.cart.Context()
}

// Write stores a value. It supersedes the values that were read with the context.
func (r *Replica) Write(context *vectorclock.Clock, value string) error {
	_, err := r.cart.Put(context, r.actor, value)
	return err
}

// Encode returns the replica's state as a message for another replica.
func (r *Replica) Encode() ([]byte, error) { return codec.Append(nil, &r.cart) }

// Receive merges a message from another replica.
func (r *Replica) Receive(message []byte) error {
	theirs, err := codec.Decode(message)
	if err != nil {
		return err
	}
	r.cart.Sync(&theirs)
	return nil
}

// Resolve replaces concurrent values with one that has the items of all.
func (r *Replica) Resolve() error {
	return r.cart.Reconcile(r.actor, func(values []string) string {
		var items []string
		for _, v := range values {
			if v != deleted {
				items = append(items, strings.Split(v, ",")...)
			}
		}
		if len(items) == 0 {
			return deleted
		}
		slices.Sort(items)
		return strings.Join(slices.Compact(items), ",")
	})
}

// String returns the replica's context, and each value with its dot.
func (r *Replica) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s has seen %v and holds", r.actor, r.cart.Context())
	for dot, v := range r.cart.Values() {
		fmt.Fprintf(&text, " %s:%d=%s", dot.Actor, dot.Count, v)
	}
	return text.String()
}
