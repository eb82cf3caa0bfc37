package topology

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

var (
	// poolPattern matches the key that lists the servers of a twemproxy pool.
	poolPattern = regexp.MustCompile(`(?m)^[ \t]*servers:`)
	// serverPattern matches "host:port:weight" or "/socket:weight", and an optional alias.
	serverPattern = regexp.MustCompile(`^((?:[^\s:/,;|=]+|\[[^]\s]+\]):\d{2,5}|/[^\s:]+):(\d+)(?:\s+(\S+))?$`)
)

// A pool holds the settings of a twemproxy pool that decide the placement.
type pool struct {
	Hash, Distribution string
	Tag                string `yaml:"hash_tag"`
	Servers            []yaml.Node
}

// twemproxy reads the servers of a pool in twemproxy's YAML configuration, or in the
// settings of one pool.
func (p *parser) twemproxy() error {
	var only pool
	pools := make(map[string]pool)
	err := yaml.Unmarshal(p.data, &only)
	if err == nil && only.Servers != nil {
		pools[""] = only
	} else if err = yaml.Unmarshal(p.data, &pools); errors.As(err, new(*yaml.TypeError)) {
		err = errors.New("want pools that each have a list of servers")
	}
	if err != nil {
		return p.onLine(0, fmt.Errorf("the input looks like YAML, but is not a twemproxy configuration: %w", err))
	}
	documents := yaml.NewDecoder(bytes.NewReader(p.data))
	var second any
	_ = documents.Decode(new(yaml.Node)) // it has been parsed above
	if err := documents.Decode(&second); second != nil || err != nil && err != io.EOF {
		return p.onLine(0, errors.New("the input has several YAML documents; keep the one with twemproxy's pools"))
	}
	name, pool, err := choose(p, "twemproxy pools", pools)
	if err != nil {
		return err
	}
	t := &p.top
	t.Form, t.how, t.System = Config, strings.TrimSpace("the twemproxy pool "+name), compat.Options{Scheme: compat.Twemproxy, Tag: pool.Tag}
	if pool.Hash != "" && t.System.Hash.UnmarshalText([]byte(pool.Hash)) != nil {
		t.Unlike = "the pool has hash " + pool.Hash + ", not fnv1a_64 or md5"
	}
	if cmp.Or(pool.Distribution, "ketama") != "ketama" {
		t.Unlike = "the pool has distribution " + pool.Distribution + ", not ketama"
	}
	for _, server := range pool.Servers {
		if err := p.twemproxyServer(server.Line, server.Value); err != nil {
			return err
		}
	}
	return nil
}

// serverEntry removes the comment, the YAML list marker and the quotes from a line.
func serverEntry(text string) string {
	return strings.Trim(strings.TrimPrefix(strings.TrimSpace(uncommented(text)), "- "), `"' `)
}

// isServerList reports whether a list starts with a server as twemproxy writes it. A
// number after the entry is a weight, which confirms that the entry is an ID.
func isServerList(head []line) bool {
	m := serverPattern.FindStringSubmatch(serverEntry(head[0].text))
	return m != nil && (!integer(m[3]) || strings.HasPrefix(strings.TrimSpace(head[0].text), "- "))
}

// serverList reads the servers of a twemproxy pool without the rest of its configuration.
func (p *parser) serverList(text string) error {
	p.top.Form, p.top.how = Text, "twemproxy's host:port:weight [alias] (to keep a line as one ID, add a space and its weight)"
	for l := range lines(text) {
		if entry := serverEntry(l.text); entry == "" {
			p.top.Skipped++
		} else if err := p.twemproxyServer(l.number, entry); err != nil {
			return err
		}
	}
	return nil
}

// twemproxyServer adds a server under the name that twemproxy hashes.
func (p *parser) twemproxyServer(line int, entry string) error {
	m := serverPattern.FindStringSubmatch(entry)
	if m == nil {
		return p.onLine(line, errors.New("invalid twemproxy server "+textfile.Excerpt(entry)+", want host:port:weight and an optional alias"))
	}
	address, alias := m[1], m[3]
	if strings.HasPrefix(address, "/") {
		address += ":"
	}
	if strings.HasSuffix(alias, ":11211") { // the scheme removes this suffix, but twemproxy hashes an alias whole
		alias += ":11211"
	}
	weight, err := parseWeight(m[2])
	if err != nil {
		return p.onLine(line, err)
	}
	if p.top.Form == Text && weight > 1024 && portLike(hashring.Node{Weight: weight}) {
		p.warn("the weight %d on line %d looks like a second port; if the whole line is an ID, add a space and its weight", weight, line)
	}
	return p.add(line, hashring.Node{ID: cmp.Or(alias, address), Weight: weight})
}
