// Package jsonpath selects JSON values by paths such as .items[].ports[0], for both keys and
// nodes. [] stands for every element or member, and a member's name may contain dots.
package jsonpath

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// A Match is a value that a path leads to.
type Match struct {
	gjson.Result
	// Name is the name of the value in its object, or its index in its array.
	Name string
	// Elements holds the offsets of the root, and of the element that each [] stands for.
	Elements []int
}

// Normalize converts jq's spellings, such as .["a.b"] and .[0], to those of [Select].
func Normalize(path string) string { return spellings.Replace(path) }

var spellings = strings.NewReplacer(`.["`, ".", `["`, ".", `"]`, "", ".[", "[")

// Select calls visit for each value at a path below root, which must be valid JSON.
func Select(root gjson.Result, path string, visit func(Match)) {
	Match{Result: root, Elements: []int{root.Index}}.descend(path, visit)
}

func (m Match) descend(path string, visit func(Match)) {
	if path == "" {
		visit(m)
	}
	if path == "" || m.Type != gjson.JSON {
		return
	}
	for key, value := range m.ForEach {
		name := key.String()
		step := "." + name
		if m.IsArray() {
			step = "[" + name + "]"
		}
		if rest, ok := strings.CutPrefix(path, "[]"); ok {
			Match{value, name, append(slices.Clip(m.Elements), value.Index)}.descend(rest, visit)
		} else if rest, ok := strings.CutPrefix(path, step); ok {
			Match{value, name, m.Elements}.descend(rest, visit)
		}
	}
}

// Text returns the content of a string, or the literal of a number or a boolean; ok is false
// for any other value.
func (m Match) Text() (text string, ok bool) {
	if m.Type != gjson.String {
		return m.Raw, m.Type != gjson.JSON && m.Type != gjson.Null
	}
	_ = json.Unmarshal([]byte(m.Raw), &text) // gjson loses the escape after an unpaired surrogate
	return text, true
}
