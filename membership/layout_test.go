package membership_test

// These tests check which node's layout a cluster gets, and that a node warns if its own is ignored.

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
)

// A layoutSite starts nodes that have layouts and seeds of their own, and keeps their warnings.
type layoutSite struct {
	*clustertest.Cluster
	layouts map[string]membership.Layout
	seeds   map[string][]string

	choosesRule bool // for the nodes that start from now on

	mu       sync.Mutex
	warnings []string
}

func withLayouts(t *testing.T, test func(*testing.T, *layoutSite)) {
	testenv.Bubble(t, func(t *testing.T) {
		s := &layoutSite{layouts: make(map[string]membership.Layout), seeds: make(map[string][]string)}
		s.Cluster = clustertest.Config{Node: func(c *membership.Config) {
			c.Layout, c.Join = s.layouts[c.ID], s.seeds[c.ID]
			if s.choosesRule {
				sibling.ChooseRule(c)
			}
			c.Logger = slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}}.New(t, 0)
		test(t, s)
	})
}

func (s *layoutSite) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warnings = append(s.warnings, string(line))
	return len(line), nil
}

// layoutWarnings returns the warnings of a node about a layout.
func (s *layoutSite) layoutWarnings(id string) (lines string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range s.warnings {
		if strings.Contains(line, "layout") && strings.Contains(line, " node="+id+" ") {
			lines += line
		}
	}
	return lines
}

func (s *layoutSite) start(id string, l membership.Layout, seeds ...string) *membership.Cluster {
	s.layouts[id] = l
	for _, seed := range seeds {
		s.seeds[id] = append(s.seeds[id], s.Node(seed).Addr())
	}
	node := s.Add(id)
	elapse(10 * time.Second)
	return node
}

func TestFirstNodesLayoutApplies(t *testing.T) {
	withLayouts(t, func(t *testing.T, s *layoutSite) {
		want := membership.Layout{Rule: hashring.Clusterluck, Copies: 3, Weight: 10}
		first := s.start("a", want)
		s.start("b", membership.Layout{Copies: 2, Weight: 5}, "a")
		s.start("c", membership.Layout{}, "a")

		for _, node := range s.Nodes() {
			if got := node.Settings().Layout; got != want {
				t.Errorf("%s has the layout %+v, want %+v", node.ID(), got, want)
			}
			if m, _ := first.Member(node.ID()); m.Weight != 10 {
				t.Errorf("%s has the weight %d, want the cluster's default of 10", node.ID(), m.Weight)
			}
		}
		if got := s.layoutWarnings("a") + s.layoutWarnings("c"); got != "" {
			t.Errorf("nodes whose layout is not ignored warn: %s", got)
		}
		if got := s.layoutWarnings("b"); !strings.Contains(got, "Copies:2") || !strings.Contains(got, "Copies:3") {
			t.Errorf("the warnings of b are %q, want one with both layouts", got)
		}
	})
}

func TestNodeWithoutALayoutAcceptsTheOthers(t *testing.T) {
	for _, pair := range [][2]string{{"a", "b"}, {"b", "a"}} {
		t.Run(pair[0]+" dials", func(t *testing.T) {
			withLayouts(t, func(t *testing.T, s *layoutSite) {
				want := membership.Layout{Points: 100, Copies: 3, Weight: 6}
				s.start("a", want)
				s.start("b", membership.Layout{})
				if err := s.Node(pair[0]).Meet(t.Context(), s.Node(pair[1]).Addr()); err != nil {
					t.Fatal(err)
				}
				elapse(10 * time.Second)

				for _, node := range s.Nodes() {
					m, _ := node.Member(node.ID())
					if got := node.Settings().Layout; got != want || m.Weight != want.Weight {
						t.Errorf("%s has the weight %d and the layout %+v, want %+v", node.ID(), m.Weight, got, want)
					}
				}
			})
		})
	}
}

// The rule V1 is the zero value, so package service records that a flag has chosen it.
func TestChosenDefaultRuleIsNotIgnoredSilently(t *testing.T) {
	withLayouts(t, func(t *testing.T, s *layoutSite) {
		s.start("a", membership.Layout{Rule: hashring.Clusterluck})
		s.choosesRule = true
		s.start("b", membership.Layout{Rule: hashring.V1}, "a")
		if s.layoutWarnings("b") == "" {
			t.Error("b does not warn")
		}
	})
}

func TestMergeWithAnOlderRing(t *testing.T) {
	for _, confirmed := range []bool{false, true} {
		t.Run(fmt.Sprint("confirmed=", confirmed), func(t *testing.T) {
			withLayouts(t, func(t *testing.T, s *layoutSite) {
				older := membership.Layout{Points: 20}
				x := s.start("x", older)
				s.start("y", older, "x")
				a := s.start("a", membership.Layout{})
				s.start("b", membership.Layout{}, "a")

				want, loser := older, "a"
				if confirmed {
					want, loser = a.Settings().Layout, "x"
					if err := a.Configure(t.Context(), a.Settings()); err != nil {
						t.Fatal(err)
					}
				}
				if err := x.Meet(t.Context(), a.Addr()); err != nil {
					t.Fatal(err)
				}
				s.WaitAgree()
				elapse(time.Second)

				if got := a.Settings().Layout; got != want {
					t.Errorf("the layout is %+v, want %+v", got, want)
				}
				if got := s.layoutWarnings(loser); !strings.Contains(got, "Points:20") || !strings.Contains(got, "Points:0") {
					t.Errorf("the warnings of %s are %q, want one with both layouts", loser, got)
				}
			})
		})
	}
}
