package replicatedtest_test

import (
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated/replicatedtest"
)

func TestMain(m *testing.M) { testenv.Main(m) }

func TestCartSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := replicatedtest.New(t, 3)
		if err := c.Store("n1").Set(t.Context(), "cart", []byte("milk")); err != nil {
			t.Fatal(err)
		}
		c.Kill("n1")
		values, _, err := c.Store("n2").Get(t.Context(), "cart")
		if err != nil || len(values) != 1 {
			t.Fatalf("got %q, %v", values, err)
		}
	})
}

func TestRestartKeepsTheStorageAndWipeErasesIt(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := replicatedtest.New(t, 1)
		if err := c.Store("n1").Set(t.Context(), "cart", []byte("milk")); err != nil {
			t.Fatal(err)
		}
		c.Restart("n1")
		if err := c.Add("n2").Meet(t.Context(), c.Node("n1").Addr()); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled()
		if values, _, err := c.Store("n2").Get(t.Context(), "cart"); err != nil || len(values) != 1 {
			t.Fatalf("after a restart, got %q, %v", values, err)
		}

		c.Kill("n1", "n2")
		c.Wipe("n1")
		c.Restart("n1")
		if values, _, err := c.Store("n1").Get(t.Context(), "cart"); err == nil {
			t.Fatalf("after the only node was erased, got %q", values)
		}
	})
}
