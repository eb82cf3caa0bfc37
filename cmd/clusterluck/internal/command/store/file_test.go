package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

// fixture is an export in version 1 of the format. It is never regenerated.
func fixture() string { return string(testenv.Must(os.ReadFile("testdata/export-v1.ndjson"))) }

func entriesOf(text string) (entries []replicated.Entry, _ error) {
	err := readExport(strings.NewReader(text), func(k exportedKey) error {
		entries = append(entries, k.Entry)
		return nil
	})
	return entries, err
}

func exportOf(entries []replicated.Entry) string {
	lines := []any{header{exportVersion, "kv"}}
	for _, entry := range entries {
		lines = append(lines, newKeyLine(entry))
	}
	var text strings.Builder
	_ = cli.NDJSON.Answer(&text, append(lines, trailer{len(entries)}), nil) // a Builder cannot fail
	return text.String()
}

func TestFixtureOfVersion1(t *testing.T) {
	want := []replicated.Entry{
		{Key: "cart", Values: []replicated.Value{{Data: []byte("milk")}, {Data: []byte("tea, \"green\"\n")}}},
		{Key: "session:42", Values: []replicated.Value{{Data: []byte("{\"user\":\"Zo\u00eb\"}"), Deadline: time.Date(2999, 1, 2, 3, 4, 5, 678e6, time.UTC)}}},
		{Key: "", Values: []replicated.Value{{Data: []byte{}}}},
		{Key: "k\xff", Values: []replicated.Value{{Data: []byte{0xff, 0, 1}}}},
	}
	if got, err := entriesOf(fixture()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
	if got := exportOf(want); got != fixture() {
		t.Errorf("the format has changed, without a new version:\n%s", got)
	}
}

func TestEveryTruncationIsRefused(t *testing.T) {
	text := strings.TrimSpace(fixture())
	for n := range len(text) {
		if _, err := entriesOf(text[:n]); !errors.Is(err, exportfile.ErrTruncated) {
			t.Errorf("%d bytes: got %v", n, err)
		}
	}
}

func TestLargestKeyFitsInALine(t *testing.T) {
	entry := replicated.Entry{Key: strings.Repeat("\x00", replicated.MaxKeyLen-1) + "\xff"}
	for range testenv.Size(2, 2*replicated.MaxCopies, 2*replicated.MaxCopies) * replicated.MaxSiblings { // racing writes exceed the limits
		data := make([]byte, replicated.MaxSize/replicated.MaxSiblings) // each takes an escape
		entry.Values = append(entry.Values, replicated.Value{Data: data, Deadline: time.Unix(1, 1e6).UTC()})
	}
	if got, err := entriesOf(exportOf([]replicated.Entry{entry})); err != nil || !reflect.DeepEqual(got[0], entry) {
		t.Errorf("the key has changed, or was refused: %v", err)
	}
}

func TestFaultsNameTheirLine(t *testing.T) {
	const head, tail = `{"store_export":1}` + "\n", "\n" + `{"total":1}`
	big := strings.Repeat("x", replicated.MaxSize+1)
	value := func(members string) string { return head + `{"key":"k","values":[{` + members + `}]}` + tail }
	for _, tt := range []struct{ text, want string }{
		{`{"key":"k","state":1,"export":1}`, `line 1: missing "store_export"`},
		{`{"store_export":2,"more":1}`, "line 1: got format version 2, want at most 1"},
		{`{"store_export":"1"}`, `line 1: "store_export" must be an integer`},
		{"key,value\n", `line 1: got "key,value", want a JSON object`},
		{fixture() + fixture(), "line 7: the export continues after its last line"},
		{head + `{"total":1}`, `line 2: the export has 0 keys, but its "total" is 1`},
		{head + `{"key":"k","values":[{"value":""}],"total":1}`, `line 2: "total" must be on a line of its own`},
		{head + `{"key":"k","values":[` + tail, "line 2 ends in the middle of its JSON"},
		{head + `{"values":[{"value":""}]}` + tail, `line 2: missing "key"`},
		{head + `{"key":"k"}` + tail, `line 2: key "k": "values" is missing or empty`},
		{head + `{"key":"k","values":["milk"]}` + tail, `line 2: "values" must be a list of objects`},
		{head + `{"key":"a","key_base64":"/w==","values":[{"value":""}]}` + tail, `"key" differs from "key_base64"`},
		{head + `{"key":"` + big[:replicated.MaxKeyLen+1] + `","values":[{"value":""}]}` + tail, "the key has 1025 bytes"},
		{value(`"value":null`), `line 2: key "k": a value needs either`},
		{value(`"value":"a","value_base64":"Yg=="`), `line 2: key "k": a value needs either`},
		{value(`"value":7`), `line 2: "value" must be a string`},
		{value(`"value":"` + "\xe9" + `"`), "line 2: invalid UTF-8"},
		{value(`"value_base64":"?"`), "line 2: invalid JSON"},
		{value(`"value":"","dedline":"2030-01-02T03:04:05Z"`), `line 2: invalid JSON: unknown field "dedline"`},
		{value(`"value":"","deadline":"2030-01-02 03:04"`), `line 2: key "k": got the deadline "2030-01-02 03:04"`},
		{value(fmt.Sprintf(`"value":%q`, big)), `line 2: key "k": limit exceeded: the value has`},
		{value(`"value":"a","value":"b"`), `line 2: the member "value" appears twice`},
		{value(`"value":"a","Value":"b"`), `line 2: invalid JSON: duplicate`},
		{value(`"value":"caf\udce9"`), "line 2: invalid JSON: invalid surrogate pair"},
		{head + `{"key":"\ud83d","values":[{"value":""}]}` + tail, "line 2: invalid JSON: invalid surrogate pair"},
	} {
		_, err := entriesOf(tt.text)
		if cli.Code(err) != cli.ExitUsage || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%.90q: got %v, want %s", tt.text, err, tt.want)
		}
	}
}

func TestLongLineIsRefused(t *testing.T) {
	_, err := new(exportReader).parse(exportfile.Line{Number: 1, Text: "{", Size: maxLine + 1})
	if err == nil || !strings.Contains(err.Error(), "the line exceeds 88 MiB") {
		t.Errorf("got %v", err)
	}
}

// FuzzReadExport checks that every accepted key fits in a store, and survives another export and import.
func FuzzReadExport(f *testing.F) {
	f.Add(fixture())
	f.Add(strings.ReplaceAll(fixture(), "\n", "\r\n"))
	f.Add(exportOf(nil))
	f.Add(`{"store_export":1}` + "\n" + `{"key":"k","values":[{"value":"","deadline":"2030-01-02T03:04:05+01:00"}]}` + "\n" + `{"total":1}`)

	f.Fuzz(func(t *testing.T, text string) {
		entries, err := entriesOf(text)
		if err != nil {
			if cli.Code(err) != cli.ExitUsage {
				t.Fatalf("%v has the exit code %d", err, cli.Code(err))
			}
			return
		}
		again, err := entriesOf(exportOf(entries))
		if err != nil || len(again) != len(entries) {
			t.Fatalf("got %d keys and %v, want %d", len(again), err, len(entries))
		}
		for i, entry := range entries {
			if entry.Check() != nil || entry.Key != again[i].Key || !slices.EqualFunc(entry.Values, again[i].Values, sameValue) {
				t.Fatalf("%v has become %v", entry, again[i])
			}
		}
	})
}

func sameValue(a, b replicated.Value) bool {
	return bytes.Equal(a.Data, b.Data) && a.Deadline.Equal(b.Deadline)
}
