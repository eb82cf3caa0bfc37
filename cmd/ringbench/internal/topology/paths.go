package topology

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/jsonpath"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// memberName ends a JSON path that selects the name of a member instead of its value.
const memberName = ".@key"

// documents yields the JSON documents of the input, which has passed checkJSON.
func (p *parser) documents(yield func(gjson.Result) bool) {
	for dec := p.decoder(); dec.More(); {
		offset := p.next(dec)
		var raw json.RawMessage
		_ = dec.Decode(&raw)
		document := gjson.ParseBytes(raw)
		document.Index = offset
		if !yield(document) {
			return
		}
	}
}

// recordPath returns a selector up to its last [].
func recordPath(selector string) string {
	if i := strings.LastIndex(selector, "[]"); i >= 0 {
		return selector[:i+len("[]")]
	}
	return ""
}

// A selection collects the values that JSON paths select. A record is an element of the
// last [] in the path of the ID.
type selection struct {
	paths   fields
	records [][]int           // the elements of each
	values  [4]map[int]string // of each part, by the offset of its innermost element
	nested  int               // the offset of the first selected array or object, or 0
}

// add collects the records of a document, and their fields.
func (s *selection) add(document gjson.Result) {
	record := recordPath(s.paths[partID])
	jsonpath.Select(document, record, func(m jsonpath.Match) {
		if len(s.records) <= hashring.MaxNodes { // one more is refused
			s.records = append(s.records, m.Elements)
		}
		if s.paths[partID] == record+memberName {
			s.values[partID][m.Index] = m.Name
		}
	})
	jsonpath.Select(document, record+"[]", func(m jsonpath.Match) {
		_, scalar := m.Text()
		for part, usual := range [4][]string{partWeight: weightNames, partZone: zoneNames} {
			if s.paths[part] == "" && scalar && slices.Contains(usual, normalize(m.Name)) {
				s.paths[part] = record + "." + m.Name
			}
		}
	})
	for part, path := range s.paths {
		jsonpath.Select(document, path, func(m jsonpath.Match) {
			if text, ok := m.Text(); ok && path != "" {
				s.values[part][m.Elements[len(m.Elements)-1]] = text
			} else if m.Type == gjson.JSON && path != "" {
				s.nested = cmp.Or(s.nested, m.Index)
			}
		})
	}
}

// selectPaths reads the nodes at the selected paths of JSON or JSON Lines.
func (p *parser) selectPaths(paths fields) error {
	s := selection{values: [4]map[int]string{{}, {}, {}, {}}}
	for part, path := range paths {
		s.paths[part] = jsonpath.Normalize(path)
	}
	for document := range p.documents {
		s.add(document)
	}
	if s.nested > 0 {
		return p.at(s.nested, errors.New("an array or an object is at a selected path; want a string or a number"))
	}
	for part, path := range s.paths {
		if len(s.values[part]) == 0 && (path != "" || part == partID) {
			return p.onLine(0, fmt.Errorf("%w: no string or number is at %q", errNoField, cmp.Or(paths[part], "--id-field")))
		}
		if !strings.HasPrefix(s.paths[partID], recordPath(path)) {
			return p.onLine(0, fmt.Errorf("%q has a [] that the path of the IDs lacks; select one element, as in [0]", paths[part]))
		}
	}
	p.top.Form, p.top.how = JSON, "JSON: "+s.paths.describe()
	for _, elements := range s.records {
		line := p.lineAt(elements[len(elements)-1])
		var f fields
		for part, path := range s.paths {
			f[part] = s.values[part][elements[min(strings.Count(path, "[]"), len(elements)-1)]]
		}
		if err := p.addFields(line, f, s.paths); err != nil {
			return err
		}
	}
	return nil
}

// previewPaths lists the values of the first JSON document. It shows only the first element
// of an outermost array, and three of an inner one.
func (p *parser) previewPaths() []string {
	preview := []string{"the first record has these paths; [] stands for every element or member, and [].@key for a member's name:"}
	var list func(parent gjson.Result, path string, depth int)
	list = func(parent gjson.Result, path string, depth int) {
		jsonpath.Select(parent, "[]", func(m jsonpath.Match) {
			step, shown := "."+m.Name, true
			if parent.IsArray() && strings.Contains(path, "[]") {
				step, shown = "["+m.Name+"]", slices.Contains([]string{"0", "1", "2"}, m.Name)
			} else if parent.IsArray() {
				step, shown = "[]", m.Name == "0"
			}
			if !shown || max(len(preview), depth) > previewMax {
				return
			}
			if text, ok := m.Text(); ok {
				preview = append(preview, fmt.Sprintf("  .%-32.200s  %s", strings.TrimPrefix(path+step, "."), textfile.Excerpt(text)))
			}
			list(m.Result, path+step, depth+1)
		})
	}
	list(gjson.ParseBytes(p.data), "", 2)
	if len(preview) == 1 {
		return nil
	}
	return preview
}
