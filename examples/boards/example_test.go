package main

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func startBoards(node *membership.Cluster) (*genserver.Server, error) {
	s, err := genserver.Start(node.Kernel(), Add.Server, initBoards)
	if err != nil {
		return nil, err
	}
	return s, node.Pool(Add.Server).Register(context.Background())
}

// add records a score through n1.
func add(t *testing.T, c *replicatedtest.Cluster, board, player string, score int) {
	t.Helper()
	if _, err := c.Node("n1").Pool(Add.Server).Call(t.Context(), Add, board, AddRequest{board, player, score}); err != nil {
		t.Fatal(err)
	}
}

// boardOf returns a board that the given node owns.
func boardOf(c *replicatedtest.Cluster, id string) string {
	for i := 0; ; i++ {
		if owner, _ := c.Node("n1").Pool(Add.Server).Ring().Owner(fmt.Sprint(i)); owner == id {
			return fmt.Sprint(i)
		}
	}
}

func wantStored(t *testing.T, c *replicatedtest.Cluster, board string, want scores) {
	t.Helper()
	got, _, err := database{store: replicated.NewClient(c.Node("n1"), "kv")}.load(t.Context(), board)
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("the store has %v, %v, want %v", got, err, want)
	}
}

func childrenOn(c *replicatedtest.Cluster, id string) int {
	stats, _ := genserver.StatsOf(c.Node(id).Kernel(), Add.Server)
	return stats.Children
}

func TestStopSavesEveryScore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		board := boardOf(c, "n2")
		add(t, c, board, "ada", 42)
		c.Stop("n2")
		wantStored(t, c, board, scores{"ada": 42})
	})
}

func TestCrashLosesOnlyTheScoresSinceTheLastFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		board := boardOf(c, "n2")
		add(t, c, board, "ada", 42)
		time.Sleep(1500 * time.Millisecond)
		add(t, c, board, "bob", 7)
		c.Kill("n2")
		c.WaitAgree()
		wantStored(t, c, board, scores{"ada": 42})
	})
}

func TestChildEndsWhenItsBoardMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		board := boardOf(c, "n2")
		add(t, c, board, "ada", 42)
		if err := c.Node("n2").Pool(Add.Server).Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		add(t, c, board, "bob", 7)

		time.Sleep(3 * time.Second)
		wantStored(t, c, board, scores{"ada": 42, "bob": 7})
		if n := childrenOn(c, "n2"); n != 0 {
			t.Errorf("the former owner has %d children", n)
		}
	})
}

// The former owner of a board can save it after the new owner has loaded it.
func TestChildLearnsTheScoresOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		add(t, c, "chess", "ada", 1)
		database{node: c.Node("n1"), store: c.Store("n1")}.saveFinally("chess", scores{"bob": 100})
		time.Sleep(1500 * time.Millisecond)

		best, err := c.Node("n1").Pool(Add.Server).Call(t.Context(), Add, "chess", AddRequest{"chess", "bob", 5})
		if best != 100 || err != nil {
			t.Errorf("got a best score of %d, %v, want 100", best, err)
		}
	})
}

func TestFlushDoesNotUndoARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		add(t, c, "chess", "cheat", 999)
		time.Sleep(1500 * time.Millisecond)
		if err := c.Store("n1").Set(t.Context(), "boards/chess", []byte(`{"bob":7}`)); err != nil {
			t.Fatal(err)
		}

		add(t, c, "chess", "ada", 2)
		time.Sleep(1500 * time.Millisecond)
		wantStored(t, c, "chess", scores{"ada": 2, "bob": 7})
	})
}

// The outage lasts longer than the idle time of a child.
func TestScoresOutlastAnOutageOfTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		board := boardOf(c, "n2")
		add(t, c, board, "ada", 42)
		c.Kill("n1", "n3")
		time.Sleep(3 * time.Minute)

		c.Restart("n1")
		c.Restart("n3")
		c.WaitSettled()
		time.Sleep(10 * time.Second)
		wantStored(t, c, board, scores{"ada": 42})
	})
}

// The store cannot keep two siblings of this board, so it refuses a save that races with another.
func TestFinalSavesOfALargeBoardRace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3, startBoards)
		large := strings.Repeat("x", replicated.MaxSize*2/3)
		c.Network().Change(transporttest.Any, transporttest.Any, func(f *transporttest.Faults) {
			f.DelayMin, f.DelayMax, f.Buffer = 30*time.Millisecond, 30*time.Millisecond, 4<<20
		})

		var saves sync.WaitGroup
		for _, id := range []string{"n1", "n2", "n3"} {
			db := database{node: c.Node(id), store: replicated.NewClient(c.Node(id), "kv")}
			saves.Go(func() { db.saveFinally("chess", scores{large: 1, id: 1}) })
			time.Sleep(50 * time.Millisecond)
		}
		saves.Wait()

		got, _, err := database{store: replicated.NewClient(c.Node("n1"), "kv")}.load(t.Context(), "chess")
		if err != nil || len(got) != 4 {
			t.Errorf("the store has %d players, %v, want 4", len(got), err)
		}
	})
}

// No retry can save this board, so it must not delay the node's stop.
func TestFinalSaveOfAnOversizedBoardEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := replicatedtest.New(t, 3, startBoards).Node("n1")
		db := database{node: node, store: replicated.NewClient(node, "kv")}
		done := make(chan struct{})
		go func() {
			defer close(done)
			db.saveFinally("chess", scores{strings.Repeat("x", replicated.MaxSize): 1})
		}()

		select {
		case <-done:
		case <-time.After(3 * time.Second):
			t.Error("the save is still being retried")
		}
	})
}
