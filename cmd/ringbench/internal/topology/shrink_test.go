package topology_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
)

func TestShrink(t *testing.T) {
	const large = "id,mib\na,40000\nb,60000\nc,60000\n"
	for _, tt := range []struct {
		name  string
		sides []string
		want  []int // the weights of all sides
		note  string
	}{
		{"a small ring stays exact", []string{"id,mib\na,2048\nb,4096\n"}, []int{2048, 4096}, ""},
		{"a common factor", []string{large}, []int{2, 3, 3}, "by 20000 to keep the ring small; their ratios are unchanged"},
		{"no common factor", []string{"id,mib\na,64001\nb,64211\nc,30\n"}, []int{1600, 1605, 1}, "by up to 33.3 %"},
		{"no selected field", []string{"a 400\nb 600\n"}, []int{400, 600}, ""},
		{"a small side follows the large one", []string{large, "id,mib\na,10000\n"}, []int{4, 6, 6, 1}, "by 10000"},
		{"so does a list of sizes", []string{large, "a 40000\n"}, []int{2, 3, 3, 2}, "by 20000"},
		{"a list in another unit does not", []string{large, "a 2\n"}, []int{2, 3, 3, 2}, "by 20000"},
		{"an exact side pins the other", []string{large, "upstream u { server a weight=40000; }"}, []int{40000, 60000, 60000, 40000}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var sides []*topology.Topology
			for _, text := range tt.sides {
				side, err := topology.Load("-", strings.NewReader(text), topology.Selectors{Weight: "mib"})
				if err != nil {
					t.Fatal(err)
				}
				sides = append(sides, side)
			}
			note := topology.Shrink{From: topology.SlowPoints}.Apply(sides...)
			var got []int
			for _, side := range sides {
				for _, n := range side.Nodes {
					got = append(got, n.Weight)
				}
			}
			if !slices.Equal(got, tt.want) || !strings.Contains(note, tt.note) || tt.note == "" && note != "" {
				t.Errorf("got %v and the note %q, want %v and %q", got, note, tt.want, tt.note)
			}
		})
	}
}
