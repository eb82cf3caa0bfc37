package topology

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

var (
	// upstreamPattern matches the start of an upstream block.
	upstreamPattern = regexp.MustCompile(`(?m)^[^#\n]*\bupstream\s+\S+\s*\{`)
	directiveName   = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
)

// isNginx reports whether text is an nginx configuration with servers: an upstream
// block, or a file that one includes.
func isNginx(text string) bool {
	if !strings.Contains(text, ";") {
		return false
	}
	// The pattern also recognizes a configuration with a syntax error, which the reader can then name.
	if strings.Contains(text, "upstream") && upstreamPattern.MatchString(text) {
		return true
	}
	const sampleMax = 1 << 20
	lexer := nginxLexer{rest: text[:min(len(text), sampleMax)], line: 1}
	// CSV with semicolons can resemble a directive, but its cells are not all names of directives.
	server, named := false, true
	for {
		d, err := lexer.next()
		switch {
		case err != nil:
			return server && named && (err == io.EOF || len(text) > sampleMax)
		case len(d.words) == 2 && d.words[0] == "upstream" && d.end == '{':
			return true
		case len(d.words) > 1 && d.words[0] == "server" && d.end == ';':
			if d.line == lexer.line && lexer.atLineEnd() {
				return true
			}
			server = true
		case len(d.words) > 0 && !directiveName.MatchString(d.words[0]):
			named = false
		}
	}
}

// An upstream is an upstream block, or the top level of a file that one includes.
type upstream struct {
	name       string
	context    string // the enclosing block: http, stream, or "" in an included file
	directives []directive
}

// nginx reads the servers of an upstream block.
func (p *parser) nginx(text string) error {
	p.top.Form = Config
	p.identified = true
	if err := memory.Check(parseBytes(p.data) + nginxBytes(p.data)); err != nil {
		return p.onLine(0, err)
	}
	blocks, err := p.upstreams(text)
	if err != nil {
		return err
	}
	name, block, err := p.choose("nginx upstream blocks", blocks)
	if err != nil {
		return err
	}
	p.top.how = strings.TrimSpace("the nginx upstream " + name)
	p.top.System.Scheme = compat.Nginx
	if name != "" {
		p.top.Unlike = "the upstream has no directive hash KEY consistent"
	}
	indexes := make(map[string]int) // of the nodes, by ID
	for _, d := range block.directives {
		switch d.words[0] {
		case "hash", "ip_hash", "least_conn", "least_time", "random":
			// The last balancing method replaces the earlier ones.
			p.top.Unlike = fmt.Sprintf("the upstream balances by %s on line %d, not by hash KEY consistent", d.words[0], d.line)
			if d.words[0] == "hash" && len(d.words) == 3 && d.words[2] == "consistent" {
				p.top.Unlike = ""
			}
		case "include":
			return p.onLine(d.line, errors.New("the nginx upstream includes another file; put its servers here, or pass that file"))
		case "server":
			if err := p.nginxServer(d, indexes); err != nil {
				return err
			}
		}
	}
	return nil
}

// upstreams returns the upstream blocks by name. If there is none, the name "" has the
// directives at the top level.
func (p *parser) upstreams(text string) (map[string]*upstream, error) {
	type block struct {
		directive string
		upstream  *upstream // nil for any other block
	}
	var all []*upstream
	open := []block{{upstream: &upstream{}}} // the top level, and the enclosing blocks
	lexer := nginxLexer{rest: text, line: 1}
	for {
		d, err := lexer.next()
		if err == io.EOF && len(open) == 1 {
			break
		}
		if err != nil {
			return nil, p.onLine(lexer.line, errNginxEnd)
		}
		inner := open[len(open)-1]
		switch {
		case d.end == '}' && (len(open) == 1 || len(d.words) > 0 && inner.upstream != nil):
			return nil, p.onLine(lexer.line, errors.New(`unexpected "}" in an nginx configuration; is a semicolon missing?`))
		case d.end == '}':
			open = open[:len(open)-1]
		case d.end == '{' && len(d.words) == 2 && d.words[0] == "upstream":
			u := &upstream{name: d.words[1], context: inner.directive}
			all = append(all, u)
			open = append(open, block{upstream: u})
		case d.end == '{':
			open = append(open, block{directive: strings.Join(d.words, " ")})
		case len(d.words) > 0 && inner.upstream != nil:
			inner.upstream.directives = append(inner.upstream.directives, d)
		}
	}
	if len(all) == 0 {
		all = append(all, open[0].upstream)
	}
	return p.nameUpstreams(all)
}

// nameUpstreams indexes upstreams by name. The http and stream blocks may each have an
// upstream of the same name; those become http/NAME and stream/NAME.
func (p *parser) nameUpstreams(all []*upstream) (map[string]*upstream, error) {
	uses := make(map[string]int)
	for _, u := range all {
		uses[u.name]++
	}
	named := make(map[string]*upstream)
	for _, u := range all {
		name := u.name
		if uses[name] > 1 {
			name = u.context + "/" + name
		}
		if named[name] != nil {
			return nil, p.onLine(0, fmt.Errorf("a second nginx upstream is named %q; keep one", u.name))
		}
		named[name] = u
	}
	return named, nil
}

// nginxServer adds the server of a directive, unless nginx sends it no new requests.
// Indexes holds the position of each node that was added.
func (p *parser) nginxServer(d directive, indexes map[string]int) (err error) {
	if len(d.words) == 1 {
		return p.onLine(d.line, errors.New("missing address in an nginx server directive"))
	}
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
		} else if parameter == "resolve" {
			p.warn("server %s on line %d is read as one node, but nginx resolves it, and takes turns among its addresses; list those instead", n.ID, d.line)
		} else if parameter == "down" || parameter == "backup" || parameter == "drain" {
			if parameter != "backup" {
				p.warn("nginx keeps the points of a server that is marked %s, as on line %d, so it can place keys differently than these figures; "+
					"for exact ones, remove such servers from its configuration", parameter, d.line)
			}
			p.top.Skipped++
			p.note("skipped server %s on line %d, which is marked %s", n.ID, d.line, parameter)
			return nil
		}
	}
	i, repeated := indexes[n.ID]
	if !repeated {
		indexes[n.ID] = len(p.top.Nodes)
		return p.add(d.line, n)
	}
	if err := p.check(n); err != nil {
		return p.onLine(d.line, err)
	}
	// Both entries produce the same sequence of points, and nginx drops duplicate points.
	p.top.Nodes[i].Weight = max(p.top.Nodes[i].Weight, n.Weight)
	p.note("server %s is repeated on line %d; counting it once with its largest weight, as nginx's consistent hash does", n.ID, d.line)
	return nil
}
