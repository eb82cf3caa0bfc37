package replicated

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"
)

// Flag is the argument that makes a program run [Serve].
const Flag = "-serve-replicated"

// A member is one contender's part of a cluster.
type member interface {
	addr() string
	admit(ctx context.Context, addr string) error // prepares the cluster for a further member
	join(ctx context.Context, addrs []string) error
	await(ctx context.Context) error // returns once the member serves, and has its keys
	set(ctx context.Context, key string, value []byte) error
	get(ctx context.Context, key string) ([]byte, error)
	update(ctx context.Context, key string, value []byte) error // reads the key, and replaces what it has read
	clear(ctx context.Context, key string) error
	countEntries(ctx context.Context) (int64, error) // by reading all values
	countKeys(ctx context.Context) (int64, error)    // by listing them
}

// An order is a line of a child's input. It has one field.
type order struct {
	Open  *setup
	Admit string
	Join  []string
	Await bool
	Load  *load
}

type setup struct {
	Contender string
	Index     int
	Dir       string
}

type reply struct {
	Addr    string
	Ops     int64
	Elapsed time.Duration
	Error   string
}

// Serve runs one member, and executes orders until its input ends.
func Serve(in io.Reader, out io.Writer) error {
	var w worker
	for orders := json.NewDecoder(in); ; {
		var o order
		if err := orders.Decode(&o); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		r, err := w.execute(context.Background(), o)
		if err != nil {
			r.Error = err.Error()
		}
		if err := json.NewEncoder(out).Encode(r); err != nil {
			return err
		}
	}
}

func (w *worker) execute(ctx context.Context, o order) (r reply, err error) {
	switch {
	case o.Open != nil:
		open := openOurs
		if o.Open.Contender == etcd {
			open = openEtcd
		}
		w.index = o.Open.Index
		if w.member, err = open(*o.Open); err == nil {
			r.Addr = w.addr()
		}
	case o.Admit != "":
		err = w.admit(ctx, o.Admit)
	case o.Join != nil:
		err = w.join(ctx, o.Join)
	case o.Await:
		err = w.await(ctx)
	case o.Load != nil:
		r.Ops, r.Elapsed, err = w.run(ctx, *o.Load)
	}
	return r, err
}
