package circle_test

import (
	"encoding/xml"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/circle"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// For rings of any size, each member's share must match both its arc lengths and the
// angles in the picture.
func TestArcsMatchShares(t *testing.T) {
	for _, points := range []int{1, 50, 2000} {
		r, err := hashring.New(hashring.Options{Points: points}, hashring.Node{ID: "a"}, hashring.Node{ID: "b", Weight: 3})
		if err != nil {
			t.Fatal(err)
		}
		ring := r.Snapshot()
		arcs, drawn := clusterhttp.NewArcs(ring), angles(t, ring)
		sums, all := make(map[string]uint64), uint64(0)
		for _, a := range arcs.Arcs {
			sums[arcs.Nodes[a[1]]] += a[0]
			all += a[0]
		}
		if all != arcs.Circle || arcs.Exact != (ring.Points() <= 2048) {
			t.Errorf("with %d points the arcs are %d of %d, exact %v", points, all, arcs.Circle, arcs.Exact)
		}
		most := 1e-9
		if !arcs.Exact {
			most = 0.03
		}
		for i, s := range ring.Ownership() {
			if got := float64(sums[s.ID]) / float64(all); math.Abs(got-s.Fraction) > most {
				t.Errorf("with %d points %s has %.6f of the circle, and owns %.6f", points, s.ID, got, s.Fraction)
			}
			if math.Abs(drawn[i]-s.Fraction) > most+0.01 { // allows for the rounding of coordinates
				t.Errorf("with %d points %s is drawn as %.6f of the circle, and owns %.6f", points, s.ID, drawn[i], s.Fraction)
			}
		}
	}
}

// angles returns the part of the circle that each path of a picture covers.
func angles(t *testing.T, ring *hashring.Snapshot) (parts []float64) {
	t.Helper()
	var b strings.Builder
	if err := circle.Draw(&b, "a ring", ring); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Path []struct {
			D string `xml:"d,attr"`
		} `xml:"path"`
	}
	if err := xml.Unmarshal([]byte(b.String()), &svg); err != nil {
		t.Fatal(err)
	}
	for _, path := range svg.Path {
		sum := 0.0
		for _, arc := range strings.Split(path.D, "M")[1:] {
			n := strings.FieldsFunc(arc, func(r rune) bool { return strings.ContainsRune("AL Z", r) })
			angle := func(x, y string) float64 {
				a, err := strconv.ParseFloat(x, 64)
				if err != nil {
					t.Fatal(err)
				}
				b, err := strconv.ParseFloat(y, 64)
				if err != nil {
					t.Fatal(err)
				}
				return math.Atan2(a-210, 210-b) / (2 * math.Pi)
			}
			part := angle(n[7], n[8]) - angle(n[0], n[1])
			sum += part - math.Floor(part)
		}
		parts = append(parts, sum)
	}
	return parts
}
