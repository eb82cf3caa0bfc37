package entity

import (
	"strings"
	"testing"
)

// A host looks for the alarm of each state that it receives, so a copy here slows every drain.
func TestAlarmOfCopiesNoStateWithoutAlarms(t *testing.T) {
	var p program[[]byte]
	state := strings.Repeat("x", 1000)
	if n := testing.AllocsPerRun(100, func() { p.AlarmOf("key", state, "") }); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

// The hash of a document is stored, so its text must not depend on the version of Go.
func TestDocumentText(t *testing.T) {
	got, err := encodeDocument(map[string]any{
		"cut":     "caf\xc3",
		"escapes": "<\b\x00\u2028\\ufffd\\\xff\ufffd",
		"Numbers": []any{uint64(1<<64 - 1), 1e20, 1e21, 1e-7, float32(0.1)},
		"empty":   []any{[]int(nil), []byte{}, map[int]int(nil)},
	})
	want := strings.ReplaceAll(`{"Numbers":[18446744073709551615,100000000000000000000,1e+21,1e-7,0.1],`+
		`"cut":"caf?","empty":[null,"",null],"escapes":"<\b\u0000\u2028\\ufffd\\??"}`, "?", "\ufffd")
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
