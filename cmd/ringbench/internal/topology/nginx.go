package topology

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

var (
	// nginxPattern matches an upstream block, or a server directive of a file that one includes.
	nginxPattern = regexp.MustCompile(`(?m)^[^#\n]*\bupstream\s+\S+\s*\{|^\s*server\s+[^\s;{]+( +[^\s;]+)*; *(#.*)?$`)
	// nginxToken matches a comment, a quoted string, punctuation or a word.
	nginxToken = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[;{}]|(?:\$\{\w+\}|[^\s;{}])+`)
)

// A directive is one statement of an nginx configuration.
type directive struct {
	line  int
	words []string
}

// nginx reads the servers of an upstream block.
func (p *parser) nginx(text string) error {
	blocks, err := p.upstreams(text)
	if err != nil {
		return err
	}
	name, directives, err := choose(p, "nginx upstream blocks", blocks)
	if err != nil {
		return err
	}
	p.top.Form, p.top.how, p.top.System.Scheme = Config, strings.TrimSpace("the nginx upstream "+name), compat.Nginx
	if name != "" {
		p.top.Unlike = "the upstream has no directive hash KEY consistent"
	}
	for _, d := range directives {
		switch {
		case d.words[0] == "hash" && d.words[len(d.words)-1] == "consistent":
			p.top.Unlike = ""
		case d.words[0] == "include":
			return p.onLine(d.line, errors.New("the nginx upstream includes another file; put its servers here"))
		case d.words[0] == "server" && len(d.words) > 1:
			if err := p.nginxServer(d); err != nil {
				return err
			}
		}
	}
	return nil
}

// upstreams returns the directives of each upstream block by its name. If there is
// no block, the name "" has those at the top level.
func (p *parser) upstreams(text string) (map[string][]directive, error) {
	blocks := make(map[string][]directive)
	var d directive
	var top []directive
	var open []string // for each enclosing block, its name if it is an upstream
	line, counted := 1, 0
	for _, span := range nginxToken.FindAllStringIndex(text, -1) {
		line, counted = line+strings.Count(text[counted:span[0]], "\n"), span[0]
		switch token := text[span[0]:span[1]]; {
		case token[0] == '#':
			continue
		case token == "{" && len(d.words) == 2 && d.words[0] == "upstream":
			if _, twice := blocks[d.words[1]]; twice {
				return nil, p.onLine(line, fmt.Errorf("a second nginx upstream is named %q; keep one", d.words[1]))
			}
			open, blocks[d.words[1]] = append(open, d.words[1]), nil
		case token == "{":
			open = append(open, "")
		case token == "}" && (len(open) == 0 || len(d.words) > 0 && open[len(open)-1] != ""):
			return nil, p.onLine(line, errors.New(`unexpected "}" in an nginx configuration; is a semicolon missing?`))
		case token == "}":
			open = open[:len(open)-1]
		case token != ";":
			if len(d.words) == 0 {
				d.line = line
			}
			d.words = append(d.words, strings.Trim(token, `"'`))
			continue
		case len(d.words) == 0:
		case len(open) == 0:
			top = append(top, d)
		case open[len(open)-1] != "":
			blocks[open[len(open)-1]] = append(blocks[open[len(open)-1]], d)
		}
		d = directive{}
	}
	if len(open) > 0 || len(d.words) > 0 {
		return nil, p.onLine(line, errors.New("unexpected end of the nginx configuration; is the file truncated?"))
	}
	if len(blocks) == 0 {
		blocks[""] = top
	}
	return blocks, nil
}

// nginxServer adds the server of a directive, unless nginx sends it no new requests.
func (p *parser) nginxServer(d directive) (err error) {
	n, parameters := hashring.Node{ID: d.words[1], Weight: 1}, d.words[2:]
	if slices.ContainsFunc(parameters, func(s string) bool {
		return !strings.Contains(s, "=") && !slices.Contains([]string{"down", "backup", "drain", "resolve"}, s)
	}) {
		return p.onLine(d.line, errors.New("missing semicolon after an nginx server directive, or an unknown parameter"))
	}
	for _, parameter := range parameters {
		if weight, ok := strings.CutPrefix(parameter, "weight="); ok {
			if n.Weight, err = parseWeight(weight); err != nil {
				return p.onLine(d.line, err)
			}
		} else if strings.HasPrefix(parameter, "service=") {
			p.warn("server %s on line %d stands for the servers of its SRV records but is read as one node; list those servers instead", n.ID, d.line)
		} else if parameter == "down" || parameter == "backup" || parameter == "drain" {
			p.top.Skipped++
			p.note("skipped server %s on line %d, which is marked %s", n.ID, d.line, parameter)
			return nil
		}
	}
	return p.add(d.line, n)
}
