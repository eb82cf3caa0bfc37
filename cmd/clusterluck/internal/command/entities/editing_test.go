package entities

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestRoundingIsToldFromAnEdit(t *testing.T) {
	for _, tt := range []struct {
		printed, edited string
		rounded         bool
	}{
		{`[1234567890123456789]`, `[1234567890123456800]`, true},
		{`[1234567890123456789]`, `[1234567890123456768]`, true},
		{`[1234567890123456789]`, `[1.2345678901234568e+18]`, true},
		{`[-9007199254740993]`, `[-9007199254740992]`, true},
		{`[18446744073709551615]`, `[18446744073709552000]`, true},
		{`{"a":1234567890123456789}`, `{"moved":[1234567890123456800],"new":1}`, true},
		{`[1234567890123456789,1234567890123456800]`, `[1234567890123456800,1234567890123456800]`, true},
		{`[1234567890123456789,1234567890123456800]`, `[1234567890123456800]`, false},
		{`[1234567890123456789]`, `[1234567890123456789,1234567890123456800]`, false},
		{`[1234567890123456789]`, `[1234567890123456790]`, false},
		{`[1234567890123456789]`, `[2000000000000000000]`, false},
		{`[1000000000000000000]`, `[1e+18]`, false},
		{`["1234567890123456789"]`, `["1234567890123456800"]`, false},
	} {
		if err := checkRounding([]byte(tt.printed), []byte(tt.edited)); (err != nil) != tt.rounded {
			t.Errorf("%s to %s: got error %v, want one: %t", tt.printed, tt.edited, err, tt.rounded)
		}
	}
}

func TestNullIsAStateOnlyIfItWasExported(t *testing.T) {
	for _, tt := range []struct {
		name, line string
		want       any // nil for a refusal
	}{
		{"a nil map", writeExport(t, []entity.Entry{{Key: "a", State: []byte{0xf6}}}, true), entity.CBOR{0xf6}},
		{"struct keys in an old export", `{"key":"a","state":null,"state_cbor":"oYEBAg=="}`, entity.CBOR{0xa1, 0x81, 1, 2}},
		{"for the host to decide", `{"key":"a","state":null,"export":1,"total":1}`, entity.JSON("null")},
		{"edited", `{"key":"a","state":null,"kind":"k"}`, nil},
		{"edited, with a stored form", `{"key":"a","state":null,"state_cbor":"QQE="}`, nil},
	} {
		s, err := new(exportReader).parse(strings.TrimSpace(tt.line), len(tt.line))
		if s.refusal != nil {
			s.item.State = nil
		}
		if err != nil || !reflect.DeepEqual(s.item.State, tt.want) {
			t.Errorf("%s: got %#v, %v, want %#v", tt.name, s.item.State, err, tt.want)
		}
	}
}

func TestLongLineDoesNotHideATruncation(t *testing.T) {
	var x exportReader
	const line = `{"key":"a","state":1,"export":1}`
	for _, size := range []int{maxLine + 1, len(line)} {
		if _, err := x.parse(line, size); err != nil {
			t.Fatal(err)
		}
		x.states++
	}
	if err := x.checkComplete(nil); !errors.Is(err, exportfile.ErrTruncated) {
		t.Errorf("got error %v, want a truncation", err)
	}
}

func TestSetTellsAStateFromItsWrapping(t *testing.T) {
	for text, want := range map[string]bool{
		`{"kind":"other","key":"a","host":"h","active":true,"size":1,"state":1}`: true,
		`{"key":"a","state":1,"kind":"cart"}`:                                    true,
		`{"key":"a","state":1,"kind":"gift"}`:                                    false,
		`{"Key":"a","State":1,"Kind":"cart"}`:                                    false,
		`["key"]`:                                                                false,
	} {
		if got := wrapsState([]byte(text), "cart"); got != want {
			t.Errorf("wrapsState(%s) = %t", text, got)
		}
	}
}

// FuzzSetInput reads arbitrary text, and also exports it as a state, which set must accept.
func FuzzSetInput(f *testing.F) {
	f.Add(`{"key":"a","state":[1.2345678901234568e+18],"state_cbor":"gRsRIhD0femBFQ=="}`) // rounded
	f.Add("\xa1\x81\x01\x02")                                                             // an array as a key
	f.Fuzz(func(t *testing.T, text string) {
		parseSetInput([]byte(text), "cart", "a")
		if text == "" {
			return
		}
		line := writeExport(t, []entity.Entry{{Key: "a", State: []byte(text)}}, true)
		in, err := parseSetInput(fmt.Appendf(nil, `{"kind":"cart",%s`, line[1:]), "cart", "a")
		if err != nil || in.bare != nil || in.mismatch != "" {
			t.Fatalf("%s reads as %+v, %v", line, in, err)
		}
	})
}
