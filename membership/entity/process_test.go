package entity_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// hostEnv holds a JSON hostSpec. It makes TestProcessesKeepEveryUpdate run as a host.
const hostEnv = "CLUSTERLUCK_TEST_ENTITY_HOST"

// A hostSpec configures a host process.
type hostSpec struct{ ID, Dir, Join, Cookie string }

// Counters on hosts in separate processes are incremented by a client that stays up, while
// every host restarts and others join and leave. Each increment returns the new value, so a
// lost update shows as a value returned twice, and a repeated one as a value skipped.
func TestProcessesKeepEveryUpdate(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	if spec := os.Getenv(hostEnv); spec != "" {
		if err := runHostProcess(spec); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	hosts, changes := testenv.Size(2, 3, 5), testenv.Size(2, 4, 10)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	c, err := membership.Start(ctx, membership.Config{ID: "client", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var running []*hostProcess
	started, moved := 0, uint64(0)
	join := func() {
		started++
		running = append(running, startHostProcess(t, hostSpec{fmt.Sprint("h", started), t.TempDir(), c.Addr(), cookie}))
	}
	for range hosts {
		join()
		running[len(running)-1].waitReady()
	}
	load := startCounterLoad(ctx, t, entity.NewClient(ctx, c, "counter"))
	defer load.stop()
	for i, p := range running {
		load.advance()
		moved += p.stop("close")
		running[i] = startHostProcess(t, p.spec) // at another port
		running[i].waitReady()
	}
	for i := range changes {
		load.advance()
		join()
		joiner := running[len(running)-1]
		if i%2 == 0 { // in the other rounds, the join overlaps the leave
			joiner.waitReady()
			load.advance()
		}
		moved += running[0].stop("leave")
		running = running[1:]
		joiner.waitReady()
	}
	load.advance()
	load.stop()
	load.verify()
	t.Logf("%d keys, slowest call %v", len(load.values), load.slowest)
	t.Attr("restarts", fmt.Sprint(hosts))
	t.Attr("joins", fmt.Sprint(changes))
	t.Attr("leaves", fmt.Sprint(changes))
	t.Attr("updates", fmt.Sprint(load.calls.Load()))
	t.Attr("states-moved", fmt.Sprint(moved))
}

// runHostProcess hosts counters until it reads "close" or "leave". It then drains, and
// prints its statistics. It also ends with its standard input.
func runHostProcess(env string) error {
	var spec hostSpec
	if err := json.Unmarshal([]byte(env), &spec); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	command := make(chan string, 1)
	go func() {
		defer cancel()
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			command <- lines.Text()
		}
	}()
	c, err := membership.Start(ctx, membership.Config{
		ID: spec.ID, Addr: "127.0.0.1:0", Cookie: spec.Cookie, Dir: spec.Dir, Join: []string{spec.Join},
	})
	if err != nil {
		return err
	}
	defer c.Close()
	// MaxActive is below a host's share of the keys, so both active and dormant states move.
	h, err := entity.Start(ctx, c, entity.Kind[int]{Name: "counter", MaxActive: 32, Init: func(_ context.Context, e *entity.Entity[int]) error {
		entity.Update(e, "add", func(_ context.Context, n *int, delta int) (int, error) {
			*n += delta
			return *n, nil
		})
		return nil
	}})
	if err != nil {
		return err
	}
	fmt.Println("ready")
	var leave bool
	select {
	case line := <-command:
		leave = line == "leave"
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := h.Drain(ctx); err != nil {
		return err
	}
	if leave {
		if _, err := c.Leave(ctx); err != nil {
			return err
		}
	}
	return errors.Join(json.NewEncoder(os.Stdout).Encode(h.Stats()), c.Close())
}

// A hostProcess is a copy of the test binary that runs runHostProcess.
type hostProcess struct {
	*proc.Process
	t     *testing.T
	spec  hostSpec
	ready bool
}

func startHostProcess(t *testing.T, spec hostSpec) *hostProcess {
	t.Helper()
	env, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), hostEnv+"="+string(env))
	cmd.Stderr = os.Stderr
	return &hostProcess{Process: proc.New(t, cmd), t: t, spec: spec}
}

// waitReady waits until the process is a host.
func (p *hostProcess) waitReady() {
	p.t.Helper()
	if !p.ready && p.Line(p.t) != "ready" {
		p.t.Fatalf("%s printed %q, want ready", p.spec.ID, p.Text())
	}
	p.ready = true
}

// stop sends a command, waits for the process to exit, and returns the number of states that
// it sent to other hosts.
func (p *hostProcess) stop(command string) uint64 {
	p.t.Helper()
	fmt.Fprintln(p.Input, command)
	var s entity.Stats
	if err := errors.Join(json.Unmarshal([]byte(p.Line(p.t)), &s), p.Wait()); err != nil {
		p.t.Fatalf("%s: %s: %v", p.spec.ID, command, err)
	}
	if s.MovedOut == 0 || s.Active+s.Dormant != 0 || s.Merged+s.Discarded != 0 {
		p.t.Errorf("%s after %s: %+v, want states moved out, and none held, merged or discarded", p.spec.ID, command, s)
	}
	return s.MovedOut
}

// A counterLoad increments counters from several goroutines, and records the replies.
type counterLoad struct {
	t       *testing.T
	ctx     context.Context
	client  *entity.Client
	calls   atomic.Int64
	stopped atomic.Bool
	wg      sync.WaitGroup

	mu      sync.Mutex
	values  map[string][]int // by key
	slowest time.Duration
}

// startCounterLoad starts eight callers, each limited to 500 calls per second. The set of keys
// grows throughout, so that states are also created while ranges move.
func startCounterLoad(ctx context.Context, t *testing.T, client *entity.Client) *counterLoad {
	l := &counterLoad{t: t, ctx: ctx, client: client, values: make(map[string][]int)}
	for caller := range uint64(8) {
		l.wg.Go(func() {
			random, tick := rand.New(rand.NewPCG(1, caller)), time.Tick(2*time.Millisecond)
			for !l.stopped.Load() {
				<-tick
				keys := 200 + l.calls.Load()/20
				if caller%2 == 0 {
					keys = 16 // hot keys, which are likely to have a call in flight when they move
				}
				l.increment(fmt.Sprint("key", random.Int64N(keys)))
			}
		})
	}
	return l
}

func (l *counterLoad) increment(key string) {
	start := time.Now()
	n, err := l.add(key, 1)
	if err != nil {
		l.t.Errorf("%s: %v", key, err)
		l.stopped.Store(true)
		return
	}
	l.calls.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.values[key] = append(l.values[key], n)
	l.slowest = max(l.slowest, time.Since(start))
}

// add makes one call. Its deadline allows for a loaded machine.
func (l *counterLoad) add(key string, delta int) (int, error) {
	ctx, cancel := context.WithTimeout(l.ctx, 30*time.Second)
	defer cancel()
	return entity.Call[int](ctx, l.client, key, "add", delta)
}

// advance waits until more calls have succeeded.
func (l *counterLoad) advance() {
	l.t.Helper()
	tick := time.Tick(5 * time.Millisecond)
	for goal := l.calls.Load() + testenv.Size[int64](500, 1000, 2000); l.calls.Load() < goal; <-tick {
		if l.stopped.Load() {
			l.t.FailNow()
		}
	}
}

func (l *counterLoad) stop() {
	l.stopped.Store(true)
	l.wg.Wait()
}

// verify checks that each counter returned 1 to n once each, and still has the value n.
func (l *counterLoad) verify() {
	l.t.Helper()
	for key, values := range l.values {
		slices.Sort(values)
		for i, n := range values {
			if n != i+1 {
				l.t.Fatalf("%s: sorted reply %d of %d is %d", key, i+1, len(values), n)
			}
		}
		if n, err := l.add(key, 0); err != nil || n != len(values) {
			l.t.Fatalf("%s: final value %d, %v, want %d", key, n, err, len(values))
		}
	}
}
