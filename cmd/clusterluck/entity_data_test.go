package main

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A sample has the values that JSON cannot represent without their types.
type sample struct {
	Bytes  []byte
	ByID   map[int]string
	At     time.Time
	Big    uint64
	Floats []float64
	Any    any            `cbor:",omitempty"`
	ByPair map[[2]int]int `cbor:",omitempty"`
}

var putSample = entity.Method[sample, bool]{Kind: "sample", Name: "put"}

// hostSamples starts a standalone host of samples.
func hostSamples(t *testing.T, id string) *membership.Cluster {
	n := node(t, id)
	_, err := entity.Start(t.Context(), n, entity.Kind[sample]{Name: "sample", Handlers: []entity.Handler[sample]{
		entity.Handle(putSample, func(_ context.Context, tx *entity.Tx[sample], s sample) (bool, error) {
			*tx.State = s
			return true, nil
		}),
	}})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// samplesOf returns the encoded states of a host.
func samplesOf(t *testing.T, n *membership.Cluster) map[string]string {
	states := make(map[string]string)
	for x, err := range (entity.Admin{Kernel: n.Kernel(), Node: n.ID()}).Scan(t.Context(), "sample") {
		if err != nil {
			t.Fatal(err)
		}
		states[x.Key] = string(x.State)
	}
	return states
}

var typicalSample = sample{
	Bytes: []byte{0, 0xff}, ByID: map[int]string{-1: "<a>", 10: "\u202e"}, At: time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC),
	Big: math.MaxUint64, Floats: []float64{1, 0.1, 1e20, math.Copysign(0, -1), math.NaN(), math.Inf(-1)},
}

func saveFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "saved")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestExportAndImportRoundTripExactly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, restored := hostSamples(t, "a"), hostSamples(t, "b")
		for key, s := range map[string]sample{
			"typical": typicalSample, "\xff": {Big: 1<<53 + 1}, "any": {Any: []any{[]byte{1}, 2.0, map[int]int{1: 1}}}, "pairs": {ByPair: map[[2]int]int{{1, 2}: 3}},
		} {
			if _, err := putSample.Call(t.Context(), from, key, s); err != nil {
				t.Fatal(err)
			}
		}
		export := wantSays(t, cli.ExitOK, append(to(from), "entity", "export", "sample"))
		cut := export[:strings.LastIndex(strings.TrimSpace(export), "\n")+1]
		script(t, restored, cli.ExitUsage, "entity import sample "+saveFile(t, cut), "saved: the export is truncated", "nothing was imported")

		path := saveFile(t, export)
		script(t, restored, cli.ExitOK, "entity import sample "+path, "4 states: 4 written")
		if got, want := samplesOf(t, restored), samplesOf(t, from); !maps.Equal(got, want) {
			t.Errorf("restored %q, want %q", got, want)
		}
		script(t, restored, cli.ExitOK, "entity delete sample any\nentity set sample pairs {}\nentity import sample "+path, "1 written, 2 unchanged, 1 kept", "--overwrite")
		if stdout, stderr, code := command(t, export, append(to(restored), "entity", "import", "sample", "--overwrite")...); code != cli.ExitOK || !strings.Contains(stdout, "4 written") {
			t.Errorf("an import from a pipe exits %d, and prints %s%s", code, stdout, stderr)
		}
	})
}

func TestExportOfAnEarlierReleaseIsImported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, restored := hostSamples(t, "a"), hostSamples(t, "b")
		if _, err := putSample.Call(t.Context(), from, "typical", typicalSample); err != nil {
			t.Fatal(err)
		}
		const export = `{"key":"bad","state":{"Big":"text"}}
{"key":"typical","state":{"At":"2030-01-02T03:04:05.000000006Z","Big":18446744073709551615,"ByID":{"-1":"<a>","10":"\u202e"},"Bytes":"AP8=",` +
			`"Floats":[1,0.1,100000000000000000000,-0,"NaN","-Inf"]}}`
		script(t, restored, cli.ExitFailed, "entity import sample "+saveFile(t, export), `line 1: key "bad"`, "1 written", "1 refused")
		if got, want := samplesOf(t, restored), samplesOf(t, from); !maps.Equal(got, want) {
			t.Errorf("restored %q, want %q", got, want)
		}
	})
}

func TestOutputOfGetIsAcceptedBySetAndCall(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := hostSamples(t, "a")
		if _, err := putSample.Call(t.Context(), n, "original", typicalSample); err != nil {
			t.Fatal(err)
		}
		output := wantSays(t, cli.ExitOK, append(to(n), "entity", "get", "sample", "original"))
		var printed struct{ State json.RawMessage }
		if err := json.Unmarshal([]byte(output), &printed); err != nil {
			t.Fatal(err)
		}
		wantSays(t, cli.ExitOK, append(to(n), "entity", "call", "sample", "called", "put", string(printed.State)))
		wantSays(t, cli.ExitOK, append(to(n), "entity", "set", "sample", "state", string(printed.State)))
		wantSays(t, cli.ExitOK, append(to(n), "entity", "set", "sample", "whole", "--file", saveFile(t, output)))
		wantSays(t, cli.ExitOK, append(to(n), "entity", "set", "sample", "edited", strings.Replace(output, "<a>", "<b>", 1)))
		states := samplesOf(t, n)
		for key, state := range states {
			want := []byte(states["original"])
			if key == "edited" {
				want = bytes.Replace(want, []byte("<a>"), []byte("<b>"), 1)
			}
			if state != string(want) {
				t.Errorf("key %s has the state %x, want %x", key, state, want)
			}
		}

		rounded := strings.Replace(output, "18446744073709551615", "18446744073709552000", 1)
		wantSays(t, cli.ExitUsage, append(to(n), "entity", "set", "sample", "key", rounded), "rounding")
		script(t, n, cli.ExitUsage, `entity set sample key '{"Bigg":1}'`, `no field "Bigg"`)
		script(t, n, cli.ExitUsage, `entity set sample key '{"Bytes":"tea!"}'`, "Bytes", "base64")
		script(t, n, cli.ExitNotFound, "entity delete sample key", "has no state")
	})
}
