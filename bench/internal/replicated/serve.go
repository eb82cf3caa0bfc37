package replicated

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// Flag is the argument that makes a program run [Serve].
const Flag = "-serve-replicated"

// keysPerCaller is the number of keys that a caller uses in turn. No two callers share one.
const keysPerCaller = 16

// A member is one contender's part of a cluster.
type member interface {
	addr() string
	join(ctx context.Context, addrs []string) error
	await(ctx context.Context) error // returns once the member serves
	set(ctx context.Context, key string, value []byte) error
	get(ctx context.Context, key string) ([]byte, error)
}

// An order is a line of a child's input. It has one field.
type order struct {
	Open  *setup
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
	Addr  string
	Rate  float64
	Error string
}

// Serve runs one member, and executes orders until its input ends.
func Serve(in io.Reader, out io.Writer) error {
	var s server
	for orders := json.NewDecoder(in); ; {
		var o order
		if err := orders.Decode(&o); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		r, err := s.execute(context.Background(), o)
		if err != nil {
			r.Error = err.Error()
		}
		if err := json.NewEncoder(out).Encode(r); err != nil {
			return err
		}
	}
}

type server struct {
	member
	index int
	value []byte // that all keys of this member have
}

func (s *server) execute(ctx context.Context, o order) (r reply, err error) {
	switch {
	case o.Open != nil:
		open := openOurs
		if o.Open.Contender == etcd {
			open = openEtcd
		}
		s.index = o.Open.Index
		if s.member, err = open(*o.Open); err == nil {
			r.Addr = s.addr()
		}
	case o.Join != nil:
		err = s.join(ctx, o.Join)
	case o.Await:
		err = s.await(ctx)
	case o.Load != nil:
		r.Rate, err = s.run(ctx, *o.Load)
	}
	return r, err
}

// run returns the rate of a load. The first load begins by writing every key.
func (s *server) run(ctx context.Context, l load) (float64, error) {
	set := func(key string) error { return s.set(ctx, key, s.value) }
	get := func(key string) error {
		value, err := s.get(ctx, key)
		if err == nil && !bytes.Equal(value, s.value) {
			return fmt.Errorf("key %s has a wrong value", key)
		}
		return err
	}
	if s.value == nil {
		s.value = make([]byte, l.Size)
		rand.Read(s.value)
		if _, err := s.repeat(l.Callers, set, func(done int) bool { return done < keysPerCaller }); err != nil {
			return 0, err
		}
	}

	request := set
	if l.Op == "get" {
		request = get
	}
	start := time.Now()
	done, err := s.repeat(l.Callers, request, func(int) bool { return time.Since(start) < l.Duration })
	return float64(done) / time.Since(start).Seconds(), err
}

// repeat lets each caller make one request after another while more reports true, and returns their total.
func (s *server) repeat(callers int, request func(key string) error, more func(done int) bool) (int64, error) {
	var total atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, callers)
	for caller := range callers {
		all.Go(func() {
			var keys [keysPerCaller]string
			for i := range keys {
				keys[i] = fmt.Sprintf("%d/%d/%d", s.index, caller, i)
			}
			done := 0
			for ; errs[caller] == nil && more(done); done++ {
				errs[caller] = request(keys[done%len(keys)])
			}
			total.Add(int64(done))
		})
	}
	all.Wait()
	return total.Load(), errors.Join(errs...)
}
