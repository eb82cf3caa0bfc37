package transport

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

func env(count int) report.Env { return report.Env{Count: count, Logf: func(string, ...any) {}} }

// named returns a predicate that selects the named contenders.
func named(names ...string) func(*rig) bool {
	return func(r *rig) bool { return slices.Contains(names, r.name) }
}

// three returns rigs of three kinds, without processes: ours, a lower bound, and two alternatives.
func three() []*rig {
	return []*rig{
		{name: "genserver", kind: system.Ours}, {name: floorName, kind: system.Floor},
		{name: "nats", kind: system.Rival}, {name: "drpc", kind: system.Rival},
	}
}

// Each round must begin with another contender, and the samples of a round must
// be paired.
func TestTurnsRotateAndPair(t *testing.T) {
	b := &bench{env: env(3)}
	rigs := three()
	var order []string
	calls := make(map[string]float64)
	results, err := b.turns(rigs, func(r *rig) ([]float64, error) {
		order = append(order, r.name)
		calls[r.name]++
		return []float64{calls[r.name]}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if order[0] != "genserver" || order[4] != floorName || order[8] != "nats" {
		t.Errorf("order is %v, want another first in each round", order)
	}
	for i, r := range results {
		if r.rig != rigs[i] || len(r.samples) != 3 || r.samples[2][0] != 3 {
			t.Errorf("result %d is of %s: %v, want its three samples in order", i, r.rig.name, r.samples)
		}
	}
}

// An alternative that fails is omitted and named in the note. A failure of ours is an error.
func TestTurnsOmitFailedAlternatives(t *testing.T) {
	b := &bench{env: env(2)}
	fail := func(name string) ([]*result, error) {
		return b.turns(three(), func(r *rig) ([]float64, error) {
			if r.name == name {
				return nil, errors.New("broken")
			}
			return []float64{1}, nil
		})
	}
	results, err := fail("nats")
	if err != nil {
		t.Fatal(err)
	}
	row := fill("work", "us", results, 0, floorName, rivals)
	row.row.Against(1, row.ours, row.rivals)
	if row.row.Status != report.MetInPart || row.row.Rival != "drpc" || !strings.Contains(row.row.Peers[2].Note, "broken") ||
		row.row.Note != "failed or not installed, so not counted: nats" {
		t.Errorf("row is %+v, want met in part against drpc, and why nats is out", row.row)
	}
	if _, err := fail("genserver"); err == nil {
		t.Error("ours failed, and there is no error")
	}
}

// A rate is compared with the highest among the alternatives that the goal selects.
func TestRatesAreJudgedAgainstTheFastest(t *testing.T) {
	rates := map[string][]float64{"genserver": {30, 60}, floorName: {90, 90}, "nats": {10, 20}, "drpc": {20, 20}}
	b, i := &bench{env: env(2)}, make(map[string]int)
	results, err := b.turns(three(), func(r *rig) ([]float64, error) {
		i[r.name]++
		return []float64{rates[r.name][i[r.name]-1]}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	all := fill("work", "k/s", results, 0, floorName, rivals)
	all.faster(2.5)
	if r := all.row; r.Rival != "drpc" || r.RivalValue != 20 || r.Ratio != 2.25 || r.RatioLow != 1.5 || r.RatioHigh != 3 || r.Status != report.Missed || r.LowerBound != 90 {
		t.Errorf("row is %+v, want 2.25x (1.5-3) of drpc, missed", r)
	}
	some := fill("work", "k/s", results, 0, floorName, named("nats"))
	some.faster(3)
	if r := some.row; r.Rival != "nats" || r.Ratio != 3 || r.Status != report.Met {
		t.Errorf("row is %+v, want 3x of nats, met", r)
	}
	none := fill("work", "k/s", results, 0, floorName, named("grpc stream"))
	none.faster(1)
	if none.row.Status != report.Skipped {
		t.Errorf("status is %q without a rival, want %q", none.row.Status, report.Skipped)
	}
}

// lossy is a loader of which some casts do not arrive.
type lossy struct {
	loader
	lost, reported int
}

func (l lossy) OneWay(_, n int) (load.Flow, error) {
	return load.Flow{Sent: n, Delivered: n - l.lost, Reported: l.reported, Took: time.Second}, nil
}
func (lossy) PIDs() []int  { return nil }
func (lossy) Close() error { return nil }

// A silent loss of ours fails the benchmark. A reported loss, or a loss by an alternative, is only recorded.
func TestSilentLossFails(t *testing.T) {
	for _, tt := range []struct {
		name        string
		ours, rival lossy
		fails       bool
	}{
		{"nothing is lost", lossy{}, lossy{}, false},
		{"ours loses one in silence", lossy{lost: 1}, lossy{}, true},
		{"ours reports what it loses", lossy{lost: 1, reported: 1}, lossy{}, false},
		{"a rival loses one in silence", lossy{}, lossy{lost: 1}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := &bench{env: env(2)}
			for kind, l := range map[system.Kind]lossy{system.Ours: tt.ours, system.Rival: tt.rival} {
				b.rigs = append(b.rigs, &rig{name: string(kind), kind: kind, counts: make(map[int]int), start: func() (loader, error) { return l, nil }})
			}
			rows, err := b.oneWay("64 B", 64, smallCastGoal).Run()
			if len(rows) != 3 || (err != nil) != tt.fails {
				t.Errorf("%d rows, error %v, want 3, and an error: %v", len(rows), err, tt.fails)
			}
		})
	}
}

// The fastest alternative sets the ratio even if it is Erlang, which does not encrypt. The note then names the best encrypted
// one.
func TestErlangCanBeTheBestAlternative(t *testing.T) {
	rates := map[string]float64{"genserver": 10, "drpc tls": 20, erlangName: 40}
	b := &bench{env: env(1)}
	for name := range rates {
		kind := system.Rival
		if name == "genserver" {
			kind = system.Ours
		}
		b.rigs = append(b.rigs, &rig{name: name, kind: kind})
	}
	results, err := b.turns(b.rigs, func(r *rig) ([]float64, error) { return []float64{rates[r.name]}, nil })
	if err != nil {
		t.Fatal(err)
	}
	rate, latency := fill("work", "k/s", results, 0, "", rivals), fill("work", "us", results, 0, "", rivals)
	rate.faster(1)
	if r := rate.row; r.Rival != erlangName || r.Ratio != 0.25 || !strings.Contains(r.Note, "erlang does not encrypt; the best encrypted alternative is drpc tls, with ") {
		t.Errorf("row is %+v, want 0.25x of erlang, and a note of drpc tls", r)
	}
	latency.sooner(1)
	if r := latency.row; r.Rival != "drpc tls" || r.Note != "" {
		t.Errorf("row is %+v, want drpc tls, and no note", r)
	}
}

// A variant gets its own row and goal, and Erlang is listed but does not set the goal
// for large messages.
func TestVariantHasItsOwnRow(t *testing.T) {
	rates := map[string]float64{"genserver": 12, "with goal": 15, "without goal": 1, "drpc tls": 10, erlangName: 40}
	b := &bench{env: env(1)}
	results, err := b.turns([]*rig{
		{name: "genserver", kind: system.Ours},
		{name: "with goal", kind: system.Variant}, {name: "without goal", kind: system.Variant},
		{name: "drpc tls", kind: system.Rival}, {name: erlangName, kind: system.Rival},
	}, func(r *rig) ([]float64, error) { return []float64{rates[r.name]}, nil })
	if err != nil {
		t.Fatal(err)
	}
	g := largeCastGoal
	g.variants = map[string]float64{"with goal": 1.6}
	rows := b.judge(fill("work", "k/s", results, 0, "", g.counts), g, (*table).faster)
	if len(rows) != 2 {
		t.Fatalf("got %d rows, want 2", len(rows))
	}
	if r := rows[0]; r.Rival != "drpc tls" || r.Ratio != 1.2 || r.Status != report.Met || len(r.Peers) != len(rates) {
		t.Errorf("got %+v, want 1.2x of drpc tls, met, and every contender", r)
	}
	if r := rows[1]; r.Work != "work, with goal" || r.Ours != 15 || r.Ratio != 1.5 || r.Status != report.Missed {
		t.Errorf("got %+v, want 1.5x for the variant, missed", r)
	}
}

func TestLossesAreStated(t *testing.T) {
	a, b := flowSum{name: "a"}, flowSum{name: "b"}
	for range 2 {
		a.add(load.Flow{Sent: 100, Delivered: 100})
		b.add(load.Flow{Sent: 100, Delivered: 75, Refused: 3, Reported: 20})
	}
	got := strings.Join(lossNotes([]*flowSum{&a, &b}), "; ")
	if want := "b delivered 150 of 200 (75.0 %); b reported 40 as lost; b refused 6 more"; got != want {
		t.Errorf("notes are %q, want %q", got, want)
	}
}

// stuck is a loader that hangs until it is killed.
type stuck struct {
	loader
	killed chan struct{}
	closed bool
}

func (s *stuck) OneWay(int, int) (load.Flow, error) {
	<-s.killed
	return load.Flow{}, errors.New("gone")
}
func (s *stuck) PIDs() []int { return nil }
func (s *stuck) Kill()       { close(s.killed) }
func (s *stuck) Close() error {
	s.closed = true
	return nil
}

// A rig that hangs must be killed, and restarted for the next sample.
func TestRigThatHangsIsKilled(t *testing.T) {
	var up []*stuck
	r := &rig{name: "a", limit: 20 * time.Millisecond, start: func() (loader, error) {
		up = append(up, &stuck{killed: make(chan struct{})})
		return up[len(up)-1], nil
	}}
	for i := range 2 {
		if _, err := flow(r, 1, 1); err == nil || !strings.Contains(err.Error(), "killed") {
			t.Errorf("error %v, want that it was killed", err)
		}
		if len(up) != i+1 || !up[i].closed || r.up != nil {
			t.Errorf("%d were started, the last is left", len(up))
		}
	}
}

// An unencrypted variant never affects a goal, however fast it is, but the note must name the best one.
func TestPlainVariantsAreNotedButNotJudged(t *testing.T) {
	sealed := &rig{name: "nats tls", kind: system.Rival}
	rigs := []*rig{
		{name: "genserver", kind: system.Ours}, sealed, {name: "nats", kind: system.Plain, withTLS: sealed},
		{name: "drpc", kind: system.Plain, withTLS: &rig{name: "drpc tls", kind: system.Rival}},
	}
	values := map[string]float64{"genserver": 30, "nats tls": 10, "nats": 20, "drpc": 60}
	b := &bench{env: env(1)}
	results, err := b.turns(rigs, func(r *rig) ([]float64, error) { return []float64{values[r.name]}, nil })
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		counts func(*rig) bool
		note   string
	}{
		{rivals, "the best Go alternative without TLS is drpc, with 60 k/s"},
		{named("nats tls"), "the best Go alternative without TLS is nats, with 20 k/s"},
	} {
		row := fill("work", "k/s", results, 0, "", tt.counts)
		row.faster(3)
		if r := row.row; r.Rival != "nats tls" || r.Status != report.Met || !strings.HasPrefix(r.Note, tt.note) {
			t.Errorf("row is %+v, want 3x of nats tls, and the note %q", r, tt.note)
		}
	}
	times := fill("work", "us", results, 0, "", rivals)
	times.sooner(1)
	if r := times.row; r.Rival != "nats tls" || r.Status != report.Missed || !strings.Contains(r.Note, "the best Go alternative without TLS is nats, with ") {
		t.Errorf("row is %+v, want that nats tls is best of those that count, and plain nats of the others", r)
	}
}

// A plain system without a link to its encrypted variant would be missing from the notes.
func TestEveryPlainRigHasAnEncryptedVariant(t *testing.T) {
	plain := 0
	for _, r := range rigs() {
		if r.kind != system.Plain {
			continue
		}
		plain++
		if r.withTLS == nil || r.withTLS.kind != system.Rival || r.withTLS.name != r.name+" tls" {
			t.Errorf("%s has the encrypted variant %+v", r.name, r.withTLS)
		}
	}
	if plain < 6 {
		t.Errorf("%d systems are plain, want 6 or more", plain)
	}
}

// Every benchmark must have a unique name and at least one goal.
func TestWorksAreListed(t *testing.T) {
	seen := make(map[string]bool)
	g := Group()
	for _, w := range g.Works(report.Env{}) {
		if w.Name == "" || len(w.Goals) == 0 || seen[w.Name] {
			t.Errorf("work %q has no name of its own or no goal", w.Name)
		}
		seen[w.Name] = true
	}
	g.Done()
}
