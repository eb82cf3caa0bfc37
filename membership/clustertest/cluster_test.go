package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// fails runs a function that must fail its test, and returns the failure message.
func fails(t *testing.T, f func(testing.TB)) string {
	t.Helper()
	r := &recorded{TB: t}
	var wait sync.WaitGroup
	wait.Go(func() { f(r) })
	wait.Wait()
	if len(r.said) == 0 {
		t.Fatal("the test did not fail")
	}
	return strings.Join(r.said, "\n")
}

// A recorded test records its failure instead of failing the enclosing test.
type recorded struct {
	testing.TB
	said []string
}

func (r *recorded) Helper()      {}
func (r *recorded) Failed() bool { return len(r.said) > 0 }
func (r *recorded) Fatal(args ...any) {
	r.said = append(r.said, fmt.Sprint(args...))
	runtime.Goexit()
}
func (r *recorded) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }
func (r *recorded) Logf(string, ...any)               {}

func members(c *membership.Cluster) string {
	var s []string
	for _, m := range c.Members() {
		s = append(s, m.ID+" "+string(m.Status))
	}
	return strings.Join(s, ", ")
}

func TestKilledNodesAreDownUntilTheyRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3)
		first := c.Node("n2")
		c.Kill("n2")
		c.WaitAgree()
		if got := members(c.Node("n1")); got != "n1 alive, n2 down, n3 alive" {
			t.Errorf("after the kill: %s", got)
		}
		if err := first.Meet(t.Context(), "n1:7022"); err == nil {
			t.Error("Meet succeeded on a killed node")
		}
		c.Restart("n2")
		c.WaitAgree()
		if got := members(c.Node("n2")); got != "n1 alive, n2 alive, n3 alive" {
			t.Errorf("after the restart: %s", got)
		}
	})
}

// A handler keeps running after its server is killed. It may still write to the node's disk,
// so the cleanup must wait for it before removing the disk.
func TestHandlersEndBeforeDisksAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Bool
		t.Cleanup(func() { // runs after the cluster's cleanup
			if !ended.Load() {
				t.Error("a handler is still running after the cluster's cleanup")
			}
		})
		c := clustertest.New(t, 1, func(node *membership.Cluster) (*genserver.Server, error) {
			return genserver.Start(node.Kernel(), "slow", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "work", func(ctx context.Context, _ genserver.From, _ struct{}) (struct{}, error) {
					<-ctx.Done()
					for range 1_000_000 { // takes real time, as a disk does
						runtime.Gosched()
					}
					ended.Store(true)
					return struct{}{}, nil
				})
				return nil
			})
		})
		if err := genserver.Cast(t.Context(), c.Node("n1").Kernel(), "slow", "work", struct{}{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	})
}

// A killed node restarts with the state on its disk, unless the disk is wiped.
func TestDisks(t *testing.T) {
	t.Run("as it is given", func(t *testing.T) { testDisks(t, nil) })
	t.Run("in a directory", func(t *testing.T) {
		testDisks(t, func(c *membership.Config) { c.Dir = filepath.Join(c.Dir, "deep", "state") })
	})
}

func testDisks(t *testing.T, configure func(*membership.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Node: configure}.New(t, 3)
		c.Kill("n1", "n2", "n3")
		if got := members(c.Restart("n1")); !strings.HasPrefix(got, "n1 alive, n2 ") {
			t.Errorf("with its disk n1 knows %s", got)
		}
		c.Kill("n1")
		c.Wipe("n1")
		if got := members(c.Restart("n1")); got != "n1 alive" {
			t.Errorf("without its disk n1 knows %s", got)
		}
		for _, id := range []string{"n2", "n3"} {
			c.Restart(id)
		}
		c.WaitAgree()
		if got := members(c.Node("n1")); got != "n1 alive, n2 alive, n3 alive" {
			t.Errorf("once the others are back n1 knows %s", got)
		}
	})
}

// Kill preserves the disk as it was at that moment, even if a blocked node writes to it
// after its connections break.
func TestKillSnapshotsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk string // n1's latest directory
		c := clustertest.Config{Node: func(c *membership.Config) {
			if c.ID == "n1" {
				disk = c.Dir
			}
		}}.New(t, 2)
		for i := range 300 { // a copy takes a while
			save(t, filepath.Join(disk, fmt.Sprint("file", i)), "")
		}
		note := filepath.Join(disk, "note")
		save(t, note, "connected")
		l, err := c.Network().Host("n2").Listen("n2:1")
		if err != nil {
			t.Fatal(err)
		}
		conn, err := c.Network().Host("n1").Dial(t.Context(), "n2:1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			conn.Read(make([]byte, 1))
			save(t, note, "alone")
		}()
		synctest.Wait()
		c.Kill("n1")
		c.Restart("n1")
		if got, err := os.ReadFile(filepath.Join(disk, "note")); string(got) != "connected" {
			t.Errorf("the disk holds %q, %v", got, err)
		}
	})
}

func save(t *testing.T, name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Error(err)
	}
}

func TestWipeErrors(t *testing.T) {
	own := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		got := fails(t, func(t testing.TB) {
			c := clustertest.Config{Node: func(c *membership.Config) { c.Dir = own }}.New(t, 1)
			c.Kill("n1")
			c.Wipe("n1")
		})
		if want := "cannot wipe node n1: Config.Node set its Dir to " + own; !strings.Contains(got, want) {
			t.Errorf("%q does not contain %q", got, want)
		}
	})
}

func TestPartitionsAndHeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5)
		c.Partition("n1", "n2")
		c.Partition("n3")
		c.Add("late")
		c.WaitAgree()
		for id, want := range map[string]string{
			"n1":   "n1 alive, n2 alive, n3 down, n4 down, n5 down",
			"n3":   "n1 down, n2 down, n3 alive, n4 down, n5 down",
			"n5":   "n1 down, n2 down, n3 down, n4 alive, n5 alive",
			"late": "late alive",
		} {
			if got := members(c.Node(id)); got != want {
				t.Errorf("behind the partition %s knows %s, want %s", id, got, want)
			}
		}
		if err := c.Node("late").Meet(t.Context(), "n1:7022"); err == nil {
			t.Error("Meet succeeded across a partition")
		}
		c.Heal()
		c.WaitAgree()
		if err := c.Node("late").Meet(t.Context(), "n1:7022"); err != nil {
			t.Error(err)
		}
		c.WaitAgree()
		if got, want := members(c.Node("n3")), "late alive, n1 alive, n2 alive, n3 alive, n4 alive, n5 alive"; got != want {
			t.Errorf("after Heal n3 knows %s", got)
		}
	})
}

func TestLossyNetworkDropsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Seed: 7}.New(t, 3)
		c.Lossy(0.2)
		time.Sleep(time.Minute)
		lost := c.Network().Stats(transporttest.Any, transporttest.Any).Lost
		if lost == 0 {
			t.Error("nothing was lost")
		}
		c.Heal()
		c.WaitAgree()
		time.Sleep(time.Minute)
		if after := c.Network().Stats(transporttest.Any, transporttest.Any).Lost; after > lost+3 {
			t.Errorf("%d segments were lost, %d of them after Heal", after, after-lost)
		}
	})
}

func TestConfiguredNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) {
			if c.ID == "n2" {
				c.Weight, c.Dir = 9, ""
			}
		}}.New(t, 2)
		if m, _ := c.Node("n1").Member("n2"); m.Weight != 9 {
			t.Errorf("n2 has the weight %d", m.Weight)
		}
		c.Kill("n2")
		if got := members(c.Restart("n2")); got != "n2 alive" {
			t.Errorf("without a disk n2 knows %s", got)
		}
	})
}

func TestConvergenceErrorNamesDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 4)
		c.Kill("n4")
		err := c.Agree()
		if err == nil || !strings.Contains(err.Error(), "n1 sees n4 as alive, but it is not running") {
			t.Errorf("right after a kill: %v", err)
		}
		c.WaitAgree()

		c.Partition("n1")
		c.WaitAgree()
		if err := c.Node("n1").Update(t.Context(), membership.Node{ID: "n3", Weight: 7}, membership.Node{ID: "n9", Addr: "n9:7022"}); err != nil {
			t.Fatal(err)
		}
		c.Heal()
		err = c.Agree()
		for _, want := range []string{"n1 has weight 7 for n3, but n2 has 3", "n1 has n9, which n2 lacks", "n2 sees n1 as down, but can reach it"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v\ndoes not contain %q", err, want)
			}
		}
	})
}

func TestMisuseIsExplained(t *testing.T) {
	if got := fails(t, func(t testing.TB) { clustertest.New(t, 1) }); !strings.Contains(got, "synctest.Test") {
		t.Errorf("outside of a bubble: %s", got)
	}
	synctest.Test(t, func(t *testing.T) {
		for _, misuse := range []struct {
			want string
			do   func(*clustertest.Cluster)
		}{
			{"unknown node n3", func(c *clustertest.Cluster) { c.Kill("n3") }},
			{"n2 is not running", func(c *clustertest.Cluster) { c.Kill("n2"); c.Node("n2") }},
			{"n2 while it is running", func(c *clustertest.Cluster) { c.Wipe("n2") }},
			{"n1 sees n2 as down, but can reach it", func(c *clustertest.Cluster) {
				c.Network().Cut("n1", "n2")
				time.Sleep(time.Minute)
				c.WaitAgree()
			}},
		} {
			if got := fails(t, func(t testing.TB) { misuse.do(clustertest.New(t, 2)) }); !strings.Contains(got, misuse.want) {
				t.Errorf("%q does not contain %q", got, misuse.want)
			}
		}
	})
}

// The client keeps the name of its first ring, which the only remaining node has lost with its disk.
func TestClientAgreesWithANamelessStandaloneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Config{Node: func(c *membership.Config) {
			c.Join, c.Discover = []string{"n1:7022"}, nil
		}}.New(t, 2)
		web := c.AddClient("web")
		c.WaitAgree()

		c.Kill("n2")
		c.Kill("n1")
		c.Wipe("n1")
		c.Restart("n1")
		time.Sleep(time.Minute)

		if err := c.Agree(); err != nil || members(web) != "n1 alive" {
			t.Errorf("Agree = %v with the client's members %q, want nil and only n1", err, members(web))
		}
	})
}
