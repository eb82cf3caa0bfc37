package replicated

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// keysPerCaller is the number of keys that a caller of a small store uses in turn. No two callers share one.
const keysPerCaller = 16

// The operations of a load.
const (
	opMix  = "mix"  // gets and sets, for a time
	opFill = "fill" // one set of each key from From to Keys
	opKeys = "keys" // one listing of all keys

	opUpdate = "update" // a get and a put of its version, for a time
	opClear  = "clear"  // one deletion of each key from From to Keys
	opExport = "export" // one reading of all keys and values
)

// A load is a closed loop of requests.
type load struct {
	Op       string
	Gets     float64 // the share of gets in a mix
	Callers  int
	Size     int // of a value
	From     int
	Keys     int  // the number of shared keys; 0 gives each caller its own
	Zipf     bool // otherwise all shared keys are equally likely
	Duration time.Duration
	Reload   int // the number of keys that a bulk load sets just before, which is not timed
}

// A worker runs loads in one member.
type worker struct {
	member
	index  int
	noise  []byte // the source of values, which must not compress
	filled bool   // the callers' own keys exist
}

// run returns the number of operations of a load, and their time.
func (w *worker) run(ctx context.Context, l load) (ops int64, elapsed time.Duration, err error) {
	if w.noise == nil {
		w.noise = make([]byte, 1<<20)
		rand.NewChaCha8([32]byte{}).Read(w.noise)
	}
	if l.Keys == 0 && !w.filled {
		w.filled = true
		sets := load{Callers: l.Callers, Size: l.Size}
		if _, err := w.repeat(ctx, sets, func(c *caller) (string, bool) { return c.ownKey(), c.done < keysPerCaller }); err != nil {
			return 0, 0, err
		}
	}

	if l.Reload > 0 {
		if _, _, err := w.run(ctx, load{Op: opFill, Callers: bulkCallers, Size: l.Size, Keys: l.Reload}); err != nil {
			return 0, 0, err
		}
	}

	start := time.Now()
	switch l.Op {
	case opKeys, opExport:
		count := w.countKeys
		if l.Op == opExport {
			count = w.countEntries
		}
		ops, err = count(ctx)
		if err == nil && ops != int64(l.Keys) {
			err = fmt.Errorf("listed %d keys of %d", ops, l.Keys)
		}
	case opFill, opClear:
		var taken atomic.Int64
		ops, err = w.repeat(ctx, l, func(*caller) (string, bool) {
			i := l.From + int(taken.Add(1)) - 1
			return sharedKey(i), i < l.Keys
		})
	default:
		ops, err = w.repeat(ctx, l, func(c *caller) (string, bool) {
			return c.pick(l), c.done == 0 || time.Since(start) < l.Duration
		})
	}
	return ops, time.Since(start), err
}

// repeat lets each caller make one request after another while next reports true, and returns their total.
func (w *worker) repeat(ctx context.Context, l load, next func(*caller) (key string, more bool)) (int64, error) {
	var total atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, l.Callers)
	for i := range l.Callers {
		all.Go(func() {
			c := newCaller(l, w.index, i)
			for errs[i] == nil {
				key, more := next(c)
				if !more {
					break
				}
				errs[i] = w.request(ctx, l, c, key)
				c.done++
			}
			total.Add(int64(c.done))
		})
	}
	all.Wait()

	for _, err := range errs {
		if err != nil {
			return 0, err
		}
	}
	return total.Load(), nil
}

var errWrongValue = errors.New("wrong value")

// request gets or writes a key. Each value begins with its key, which a get checks.
func (w *worker) request(ctx context.Context, l load, c *caller, key string) error {
	if l.Op == opClear {
		return w.clear(ctx, key)
	}
	if c.random.Float64() < l.Gets {
		value, err := w.get(ctx, key)
		if err == nil && (len(value) != l.Size || string(value[:len(key)]) != key) {
			return fmt.Errorf("key %s: %w", key, errWrongValue)
		}
		return err
	}

	copy(c.value, w.noise[c.random.IntN(len(w.noise)-l.Size):])
	copy(c.value, key)
	if l.Op == opUpdate {
		return w.update(ctx, key, c.value)
	}
	return w.set(ctx, key, c.value)
}

// A caller is the state of one goroutine of a load.
type caller struct {
	random *rand.Rand
	zipf   *rand.Zipf
	own    [keysPerCaller]string
	value  []byte
	done   int
}

func newCaller(l load, member, index int) *caller {
	c := &caller{random: rand.New(rand.NewPCG(rand.Uint64(), 0)), value: make([]byte, l.Size)}
	if l.Zipf {
		c.zipf = rand.NewZipf(c.random, 1.01, 1, uint64(l.Keys-1))
	}
	for i := range c.own {
		c.own[i] = fmt.Sprintf("%d/%d/%d", member, index, i)
	}
	return c
}

func (c *caller) ownKey() string { return c.own[c.done%keysPerCaller] }

// pick returns the key of the caller's next request in a mix.
func (c *caller) pick(l load) string {
	switch {
	case l.Keys == 0:
		return c.ownKey()
	case l.Zipf:
		return sharedKey(int(c.zipf.Uint64()))
	}
	return sharedKey(c.random.IntN(l.Keys))
}

// sharedKey scatters the keys, as YCSB does, so that a bulk load is not in the order of etcd's index.
func sharedKey(i int) string {
	return "user" + strconv.FormatUint(uint64(uint32(i)*2654435761)+1e10, 10)
}
