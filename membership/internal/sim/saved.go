package sim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
)

// These expressions match a host or a step of an indented plan, and a line break with its indentation.
var (
	listedObject = regexp.MustCompile(`(?s)\n\t\t\{\n.*?\n\t\t\}`)
	lineBreak    = regexp.MustCompile(`\n\t+`)
)

// Save writes the plan to a file, as JSON with one host or step per line. Unlike a seed, the file
// stands for the same hosts, settings and steps after the generator has changed.
func (p Plan) Save(file string) error {
	data, err := json.MarshalIndent(p, "", "\t")
	if err != nil {
		return err
	}
	data = listedObject.ReplaceAllFunc(data, func(object []byte) []byte {
		return append([]byte("\n\t\t"), lineBreak.ReplaceAll(object, nil)...)
	})
	return os.WriteFile(file, append(data, '\n'), 0o644)
}

// LoadPlan reads a file that [Plan.Save] has written. It rejects unknown fields, so that the renaming of
// a field cannot silently change a saved plan.
func LoadPlan(file string) (Plan, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return Plan{}, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	var p Plan
	if err := decoder.Decode(&p); err != nil {
		return Plan{}, fmt.Errorf("%s: %w", file, err)
	}

	exists := func(host int) bool { return host >= 0 && host < len(p.Hosts) }
	for i, s := range p.Steps {
		if !exists(s.Host) || !exists(s.Other) {
			return Plan{}, fmt.Errorf("%s: invalid host in step %d: the plan has %d hosts", file, i, len(p.Hosts))
		}
	}
	return p, nil
}

// MarshalText returns the verb's name, which a new verb does not change as it may change the number.
func (v Verb) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText sets the verb with the given name.
func (v *Verb) UnmarshalText(name []byte) error {
	i := slices.Index(verbNames[:], string(name))
	if i < 0 {
		return fmt.Errorf("unknown verb %q", name)
	}
	*v = Verb(i)
	return nil
}
