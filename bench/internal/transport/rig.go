package transport

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/erlang"
	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// sampleMax is how long a sample may take before its server is killed.
const sampleMax = 30 * time.Second

// A loader puts loads on a pair of processes. See package load.
type loader interface {
	Latency(d time.Duration) (load.Times, error)
	Rate(outstanding int, d time.Duration) (load.Calls, error)
	OneWay(size, n int) (load.Flow, error)
	Beside(bytes int, d time.Duration) (load.Times, float64, error)
	// PIDs returns the IDs of the system's child processes: the server, and the client if it is not this process.
	PIDs() []int
	// Kill ends the serving process at once. Another goroutine may call it.
	Kill()
	Close() error
}

// goPair is the loader of a system that is written in Go.
type goPair struct{ *pair.Pair }

func (p goPair) Latency(d time.Duration) (load.Times, error)     { return load.Latency(p.Pair, d) }
func (p goPair) Rate(n int, d time.Duration) (load.Calls, error) { return load.Rate(p.Pair, n, d) }
func (p goPair) OneWay(size, n int) (load.Flow, error)           { return load.OneWay(p.Pair, size, n) }
func (p goPair) Beside(n int, d time.Duration) (load.Times, float64, error) {
	return load.Beside(p.Pair, n, d)
}

// PIDs returns the id of the serving process.
func (p goPair) PIDs() []int { return []int{p.PID()} }

// A rig is a contender and its processes, which are started on demand.
type rig struct {
	name, note string
	kind       system.Kind
	codec      string // empty if it cannot send structs
	withTLS    *rig   // for a plain system, its encrypted variant
	callsMax   int
	start      func() (loader, error) // nil if the system is local only
	local      func() (localLoader, error)
	up         loader
	gone       error         // why it cannot be started at all
	limit      time.Duration // timeout of a sample; 0 means sampleMax
	counts     map[int]int
}

// rigs returns every contender.
func rigs() []*rig {
	var all []*rig
	for _, s := range system.All() {
		r := &rig{name: s.Name, kind: s.Kind, note: s.Note, codec: s.Codec, callsMax: s.CallsMax, counts: make(map[int]int)}
		if s.Serve != nil {
			r.start = startPair(s, pair.Path{})
		}
		if s.Local != nil {
			r.local = func() (localLoader, error) {
				l, err := s.Local()
				if err != nil {
					return nil, err
				}
				return goLocal{l}, nil
			}
		}
		if i := slices.IndexFunc(all, func(o *rig) bool { return o.name == s.Encrypted }); i >= 0 {
			r.withTLS = all[i] // the encrypted variant is listed first
		}
		all = append(all, r)
	}
	return append(all, erlangRig())
}

// startPair returns the start function of a system that is written in Go.
func startPair(s system.System, path pair.Path) func() (loader, error) {
	return func() (loader, error) {
		p, err := pair.StartOver(s, path)
		if err != nil {
			return nil, err
		}
		return goPair{p}, nil
	}
}

// erlangRig is the contender that is not written in Go.
func erlangRig() *rig {
	r := &rig{
		name: erlangName, kind: system.Rival, counts: make(map[int]int),
		note: "gen_server:call and cast between two nodes of Erlang/OTP, without encryption; the load generator is also written in Erlang",
	}
	r.start = func() (loader, error) {
		n, err := erlang.Start()
		if err != nil {
			return nil, err
		}
		return n, nil
	}
	r.local = func() (localLoader, error) {
		n, err := erlang.Start()
		if err != nil {
			return nil, err
		}
		return erlangLocal{n}, nil
	}
	return r
}

const erlangName = "erlang"

// remote returns the rigs that work between processes and allow the given number of outstanding calls.
func (b *bench) remote(outstanding int) (out []*rig) {
	for _, r := range b.all() {
		if r.start != nil && (r.callsMax == 0 || r.callsMax >= outstanding) {
			out = append(out, r)
		}
	}
	return out
}

// use runs f with the rig's processes, starting them if needed. They are killed if f times out, and stopped after an error, so
// that the next sample starts new ones.
func (r *rig) use(f func(loader) error) error {
	if r.gone != nil {
		return r.gone
	}
	if r.up == nil {
		up, err := r.start()
		switch {
		case errors.Is(err, erlang.ErrMissing):
			r.gone = err
		case err != nil: // retry once: some systems choose a port before listening, and may lose it
			up, err = r.start()
		}
		if err != nil {
			return err
		}
		r.up = up
	}
	limit := sampleMax
	if r.limit > 0 {
		limit = r.limit
	}
	late := time.AfterFunc(limit, r.up.Kill)
	err := f(r.up)
	if !late.Stop() {
		err = errors.Join(fmt.Errorf("killed after %v", limit), err)
	}
	if err != nil {
		r.stop()
	}
	return err
}

// stop ends the processes, if there are any.
func (r *rig) stop() {
	if r.up == nil {
		return
	}
	_ = r.up.Close() // the processes are gone even if Close fails
	r.up = nil
}

// cpu returns the CPU time that this process and the rig's processes use while f runs. A child whose time is unavailable counts
// as 0.
func cpu(l loader, f func() error) (time.Duration, error) {
	sum := func() time.Duration {
		t := measure.Process.Now()
		for _, pid := range l.PIDs() {
			of, _ := measure.OfProcess(pid)
			t += of
		}
		return t
	}
	before := sum()
	err := f()
	return sum() - before, err
}
