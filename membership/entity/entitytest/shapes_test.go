package entitytest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

type (
	priced  struct{ Price int }
	renamed struct{ Cents int }
	taxed   struct {
		Price int
		Taxed *bool
	}
)

// shop returns a kind with one method.
func shop[S, Req, Rep any](method string) entity.Kind[S] {
	run := func(context.Context, *entity.Tx[S], Req) (rep Rep, err error) { return rep, nil }
	return entity.Kind[S]{Name: "shop", Handlers: []entity.Handler[S]{entity.Handle(entity.Method[Req, Rep]{Kind: "shop", Name: method}, run)}}
}

func storing[S any]() entity.Kind[S] { return shop[S, int, int]("buy") }

func converting[From, S any]() entity.Kind[S] {
	k := storing[S]()
	k.Upgrade = func(_ string, decode func(any) error) (state S, err error) { return state, decode(new(From)) }
	return k
}

type dated struct{ Renew, Remind time.Time }

func alarming(times ...func(*dated) time.Time) entity.Kind[dated] {
	k := storing[dated]()
	for _, when := range times {
		k.Handlers = append(k.Handlers, entity.Alarm(when, func(context.Context, *entity.Tx[dated]) error { return nil }))
	}
	return k
}

func TestCompareReleases(t *testing.T) {
	renew := func(d *dated) time.Time { return d.Renew }
	remind := func(d *dated) time.Time { return d.Remind }
	early := func(d *dated) time.Time { return d.Renew.Add(-time.Hour) }
	type sparse struct {
		Price int `json:",omitempty"`
	}
	type versioned struct {
		Price int `json:",omitempty"`
		V1    bool
	}
	type tagged struct {
		Cents int `cbor:"Price"`
	}
	type sized struct {
		Price int
		Size  [2]int
	}
	type open struct {
		entity.UnknownFields
		Price int
	}
	type openRenamed struct {
		entity.UnknownFields
		Cents int
	}
	tests := []struct {
		name      string
		old, next Kind
		want      string // in the only fault; empty if there is none
	}{
		{"added field", shop[priced, priced, priced]("buy"), shop[taxed, taxed, taxed]("buy"), ""},
		{"renamed only in Go", shop[priced, priced, priced]("buy"), shop[tagged, tagged, tagged]("buy"), ""},
		{"added UnknownFields", storing[priced](), storing[open](), ""},
		{"wider integer", storing[uint16](), storing[int32](), ""},
		{"prepared conversion", storing[priced](), converting[renamed, priced](), ""},
		{"conversion both ways", converting[renamed, priced](), converting[priced, renamed](), ""},
		{"retyping both ways", converting[string, int](), converting[int, string](), ""},
		{"removed field with Upgrade", storing[taxed](), converting[taxed, priced](), ""},
		{"omitted zero beside a visible field", converting[renamed, versioned](), converting[versioned, renamed](), ""},
		{"same alarms", alarming(renew, remind), alarming(renew, remind), ""},

		{"added alarm", alarming(), alarming(renew), "entity rewrite shop"},
		{"removed alarm", alarming(renew, remind), alarming(renew), "alarm 2 ($.Remind 0s) was removed"},
		{"changed alarm", alarming(renew), alarming(early), "to $.Renew -1h0m0s"},
		{"omitted zero", converting[renamed, sparse](), converting[sparse, renamed](), "In a rollout, Kind.Upgrade does not run"},
		{"omitted zero on the way back", converting[sparse, renamed](), converting[renamed, sparse](), "In a rollback"},
		{"Upgrade of a type that fits", storing[priced](), converting[priced, taxed](), "the new fields are zero"},
		{"removed field", storing[taxed](), storing[priced](), "$.Taxed was removed"},
		{"renamed at depth", storing[map[int][]*priced](), storing[map[int][]*renamed](), "$[][].Price was replaced by $[][].Cents"},
		{"rename suggests a tag", storing[priced](), storing[renamed](), "`cbor:\"Price\"`"},
		{"Upgrade of another type", storing[priced](), converting[int, renamed](), "ErrBadState"},
		{"no way back", storing[priced](), converting[priced, renamed](), "old hosts cannot read"},
		{"removed Upgrade", converting[priced, renamed](), storing[renamed](), "entity rewrite shop"},
		{"UnknownFields hides a rename", storing[open](), converting[open, openRenamed](), "Upgrade does not run"},
		{"an integer fits a float", converting[float64, int](), converting[int, float64](), "Upgrade does not run"},
		{"removed UnknownFields", storing[open](), storing[priced](), "no longer has UnknownFields"},
		{"narrower integer", storing[int](), storing[int8](), "from int64 to int8"},
		{"lost sign", storing[int8](), storing[uint](), "from int8 to uint64"},
		{"new pointer", storing[priced](), storing[*renamed](), "from struct to *struct"},
		{"zero that looks set", storing[priced](), storing[sized](), "omitzero"},
		{"kind without handlers", entity.Kind[priced]{Name: "shop"}, entity.Kind[taxed]{Name: "shop"}, ""},
		{"renamed in a request", shop[int, priced, int]("buy"), shop[int, renamed, int]("buy"), "Queued messages"},
		{"renamed in a reply", shop[int, int, priced]("buy"), shop[int, int, renamed]("buy"), "read zero without an error"},
		{"renamed method", storing[int](), shop[int, int, int]("order"), "entity queue shop"},
		{"renamed kind", storing[int](), entity.Kind[int]{Name: "store"}, "Keep Kind.Name"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			old, err := shapesOf([]Kind{tt.old})
			next, nextErr := shapesOf([]Kind{tt.next})
			if err != nil || nextErr != nil {
				t.Fatal(err, nextErr)
			}
			faults := compareReleases(old, next)
			if len(faults) != min(len(tt.want), 1) || !strings.Contains(strings.Join(faults, ""), tt.want) {
				t.Errorf("got the faults %q, want %q", faults, tt.want)
			}
		})
	}
}

// A file can describe a release whose kinds without handlers dropped unknown fields.
func TestFieldThatARecordedReleaseErases(t *testing.T) {
	old, err := shapesOf([]Kind{entity.Kind[priced]{Name: "shop"}})
	next, nextErr := shapesOf([]Kind{entity.Kind[taxed]{Name: "shop"}})
	if err != nil || nextErr != nil {
		t.Fatal(err, nextErr)
	}
	recorded := old["shop"]
	recorded.DropsUnknown = true
	old["shop"] = recorded
	if faults := compareReleases(old, next); !strings.Contains(strings.Join(faults, ""), "old hosts erase it") {
		t.Errorf("got the faults %q, want one of an erased field", faults)
	}
}

func TestAlarmFaults(t *testing.T) {
	if faults := alarmFaults("shop", []string{"a", "b"}, []string{"b", "a"}); len(faults) != 2 || !strings.Contains(faults[0].change, "has moved") {
		t.Errorf("two alarms changed places: got %q", faults)
	}
	if faults := alarmFaults("shop", nil, []string{"a"}); len(faults) > 0 {
		t.Errorf("a file that predates alarms: got %q", faults)
	}
}

// An errorLog records the errors of a test instead of failing it.
type errorLog struct {
	testing.TB
	text string
}

func (l *errorLog) Errorf(format string, args ...any) { l.text += fmt.Sprintf(format, args...) }

func TestCheckShapesMaintainsItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "testdata", "shapes.json")
	var before []byte
	for i, step := range []struct {
		kind         Kind
		accept, want string
		writes       bool
	}{
		{storing[priced](), "", "check it in", true},
		{storing[priced](), "", "", false},
		{storing[taxed](), "", "", true},
		{storing[priced](), "0", "$.Taxed was removed", false},
		{storing[priced](), "1", "", true},
	} {
		t.Setenv(acceptVariable, step.accept)
		log := &errorLog{TB: t}
		CheckShapes(log, file, step.kind)
		if (log.text == "") != (step.want == "") || !strings.Contains(log.text, step.want) {
			t.Errorf("step %d: got the error %q, want %q", i, log.text, step.want)
		}
		after, err := os.ReadFile(file)
		if wrote := string(after) != string(before); err != nil || wrote != step.writes {
			t.Errorf("step %d: wrote the file: %t, %v, want %t", i, wrote, err, step.writes)
		}
		before = after
	}
}

func TestParseShapesRefusesOtherFiles(t *testing.T) {
	for _, text := range []string{
		"", "null", "{}", "<<<<<<< HEAD", `{"scripts": {"test": "x"}}`, `{"shop": {"state": {"$": "struct", "$.A.B": "bool"}}}`,
		`{"shop": {"state": {"$": "bool"}, "handlers": {"view a": {}}}}`,
	} {
		if r, err := parseShapes([]byte(text)); err == nil {
			t.Errorf("%q was read as %v", text, r)
		}
	}
}

// FuzzParseShapes checks that every accepted file is compatible with itself, and can be compared with another.
func FuzzParseShapes(f *testing.F) {
	f.Add([]byte(`{"shop": {"state": {"$": "struct", "$.Price": "int64"}, "upgrades": [{"$": "list", "$[]": "bool"}]}}`))
	other, _ := shapesOf([]Kind{converting[priced, renamed]()})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := parseShapes(data)
		if err != nil {
			return
		}
		if faults := compareReleases(r, r); len(faults) > 0 {
			t.Fatalf("a file is not compatible with itself: %q", faults)
		}
		compareReleases(r, other)
	})
}
