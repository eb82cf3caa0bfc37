package entities

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/membership/entity"
)

var testEntries = []entity.Entry{
	{Key: "caf\u00e9", State: []byte("\xa1\x61N\x01")},
	{Key: "\xff\n", State: []byte("\x42\x00\xff")},
	{Key: "corrupt", State: []byte("\xff")},
}

func writeExport(t testing.TB, entries []entity.Entry, complete bool) string {
	var text strings.Builder
	var out exportWriter
	for _, entry := range entries {
		if err := out.add(&text, entity.Exported{Key: entry.Key, State: entity.CBOR(entry.State)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := out.finish(&text, complete); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// readExport returns the keys and states of an export, formatted for a comparison.
func readExport(x exportReader, text string) (states []string, err error) {
	err = x.read(strings.NewReader(text), func(s exportedState) error {
		states = append(states, fmt.Sprintf("%q %T %[2]x", s.item.Key, s.item.State))
		return nil
	})
	return states, err
}

func describe(entries []entity.Entry) (states []string) {
	for _, entry := range entries {
		states = append(states, fmt.Sprintf("%q entity.CBOR %x", entry.Key, entry.State))
	}
	return states
}

func TestRepetitionsThatLoseDataAreRefused(t *testing.T) {
	const first = `{"key":"k","kind":"cart","state":{"a":1,"b":2}}` + "\n"
	for second, want := range map[string]string{
		`{"key":"k","kind":"cart","state":{"a": 1, "b": 2}}`: "",
		`{"key":"k","kind":"cart","message":"AQ=="}`:         "",
		`{"key":"k","kind":"order","state":1}`:               "",
		`{"key":"k","kind":"cart","state":1}`:                `line 2: key "k": line 1 has another state`,
		`{"key":"k","kind":"cart","state":1,"ids":"AQ=="}`:   `line 2: key "k": line 1 has another state`,
		`{"key":"a","key":"b","state":1}`:                    `line 2: the member "key" appears twice`,
		`{"key":"a","state":{"n":1,"n":2}}`:                  `line 2: the member "n" appears twice`,
		`{"key":"caf\udce9","state":1}`:                      "line 2: invalid JSON: invalid surrogate pair",
	} {
		_, err := readExport(exportReader{}, first+second)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", second, err, want)
		}
	}
}

// An earlier release wrote a key twice if that was deleted and created again during the export.
func TestOnlyOneWholeExportMayRepeatAKey(t *testing.T) {
	const first, last = `{"key":"k","state":1,"export":1}` + "\n", `{"key":"k","state":2,"total":2}` + "\n"
	const whole = `{"key":"k","state":3,"export":1,"total":1}` + "\n"
	for text, accepted := range map[string]bool{first + last: true, first + last + whole: false, whole + `{"key":"k","state":4}`: false} {
		_, err := readExport(exportReader{partial: true}, text)
		if refused := err != nil && strings.Contains(err.Error(), "another state"); refused == accepted {
			t.Errorf("got %v for\n%s", err, text)
		}
	}
}

// The fixture was written by commit e4d690eb. Never regenerate it: a new format gets a new directory.
func TestFormat1ExportOpens(t *testing.T) {
	export, err := os.ReadFile("testdata/format1/export.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	got, err := readExport(exportReader{}, string(export))
	if want := describe(testEntries); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// People compare exports with diff, so their text must not depend on the version of Go.
func TestExportText(t *testing.T) {
	const want = "{\"key\":\"caf\u00e9" + `","state":{"N":1},"crc":2222674550,"export":1}
{"key":"\ufffd\n","key_base64":"/wo=","state":"AP8=","state_cbor":"QgD/"}
{"key":"corrupt","state":null,"state_cbor":"/w==","total":3}
`
	if got := writeExport(t, testEntries, true); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestExportSavedAgainReadsAlike(t *testing.T) {
	export := writeExport(t, testEntries, true)
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(export)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	for name, text := range map[string]string{
		"unchanged":        export,
		"CRLF":             strings.ReplaceAll(export, "\n", "\r\n"),
		"CR":               strings.ReplaceAll(export, "\n", "\r"),
		"byte order mark":  "\ufeff" + export,
		"UTF-16":           wide,
		"blank lines":      "\n" + strings.ReplaceAll(export, "\n", " \n\t\n"),
		"no final newline": strings.TrimSpace(export),
		"concatenated":     writeExport(t, testEntries[:1], true) + "\ufeff" + writeExport(t, testEntries[1:], true),
	} {
		if got, err := readExport(exportReader{}, text); !slices.Equal(got, describe(testEntries)) || err != nil {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, describe(testEntries))
		}
	}
}

func TestEveryTruncationIsRefused(t *testing.T) {
	export := writeExport(t, testEntries, true)
	_, withoutFirst, _ := strings.Cut(export, "\n")
	texts := []string{withoutFirst, writeExport(t, testEntries, false)}
	for n := range len(export) - 1 {
		texts = append(texts, export[:n])
	}
	for _, text := range texts {
		if _, err := readExport(exportReader{}, text); err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("%q: got error %v, want a truncation", text, err)
		}
		if _, err := readExport(exportReader{partial: true}, text); err != nil {
			t.Errorf("%q with --partial: %v", text, err)
		}
	}
}

func TestMalformedExportIsRefusedWithItsLine(t *testing.T) {
	const good = `{"key":"a","state":1}` + "\n\n"
	for text, want := range map[string]string{
		good + `{"key":42,"state":1}`:              `line 3: "key" must be a string`,
		`{"key":"a","state":1,"export":4}`:         "format version 4",
		`{"key":"a","state_cbor":"Q!=="}`:          "illegal base64 data at input byte 1",
		`{"key":"a","state_cbor":["x"]}`:           `"state_cbor" must be a string`,
		good + `{"state":1}`:                       `line 3: missing "key"`,
		good + `{"key":"b"}`:                       `line 3: key "b": missing "state"`,
		good + `{"key":"b","state":1},`:            `line 3: unexpected ","`,
		good + "{\"key\":\"\xe9\",\"state\":1}":    "line 3: invalid UTF-8",
		good + "clusterluck: interrupted":          "line 3: got",
		good + "{\n\"key\": \"b\"}":                "line 3 ends in the middle of its JSON; an export has one JSON object on each line",
		`{"key":"a","state":1,"export":2}`:         "format version 2",
		good + `{"key":"b","state":1,"total":1}`:   "lines were added",
		"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03": "compressed with gzip",
	} {
		if _, err := readExport(exportReader{}, text); err == nil || errors.Is(err, exportfile.ErrTruncated) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}

func TestKeysThatPrintAlikeAreAllShown(t *testing.T) {
	// The keys are the integer 1, the texts "1" and "1 (uint64)", and the float 1.
	const state = "\xa4\x01\x61a\x61\x31\x61b\x6a1 (uint64)\x61c\xf9\x3c\x00\x61d"
	const want = `{"1":"b","1 (float64)":"d","1 (uint64)":"c","1 (uint64) 2":"a"}`
	if got := bodyToJSON([]byte(state)); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// FuzzExport reads arbitrary text, and also exports it as a key and as a state, which must come back unchanged.
func FuzzExport(f *testing.F) {
	f.Add(writeExport(f, testEntries, true))
	f.Add(`{"key":"a","kind":"k","message":"AQ==","export":3,"total":1}`)
	f.Add(`{"key":"a","state":{"B":"AQ=="},"state_cbor":"oWFCQQI="}`)         // edited
	f.Add("\xa2\x01\xf9\x3c\x00\x61\x31\x3b\xff\xff\xff\xff\xff\xff\xff\xff") // two keys that print alike, a whole float, and -2^64
	f.Fuzz(func(t *testing.T, text string) {
		readExport(exportReader{}, text)
		if text == "" {
			return
		}
		entries := []entity.Entry{{Key: text, State: []byte(text)}}
		if got, err := readExport(exportReader{}, writeExport(t, entries, true)); !slices.Equal(got, describe(entries)) || err != nil {
			t.Fatalf("got %q, %v, want %q", got, err, describe(entries))
		}
	})
}
