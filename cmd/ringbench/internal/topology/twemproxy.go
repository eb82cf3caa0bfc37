package topology

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

var (
	// poolPattern matches the key that lists the servers of a twemproxy pool.
	poolPattern = regexp.MustCompile(`(?m)^[ \t]*(\? +)?["']?servers["']?\s*:`)
	// serverPattern matches "host:port:weight" or "/socket:weight", and an optional alias.
	// It is strict enough to tell such a line from an ID, such as an IPv6 address.
	serverPattern = regexp.MustCompile(`^((?:[^\s:/,;|=]+|\[[^]\s]+\]):\d{2,5}|/[^\s:]+):(\d+)(?:\s+(\S+))?$`)
	// poolServerPattern has the same groups, for the entries of a pool. Twemproxy splits
	// them from the right, so a host may contain colons.
	poolServerPattern = regexp.MustCompile(`^([^\s/]\S*:\d+|/.+?):(\d+)(?:\s+(\S+))?$`)
)

// isTwemproxy reports whether text is YAML with a list of servers.
func isTwemproxy(text string) bool {
	return strings.Contains(text, "servers") && poolPattern.MatchString(text)
}

// A pool holds the settings of a twemproxy pool that decide the placement.
type pool struct {
	Hash, Distribution string
	Tag                string `yaml:"hash_tag"`
	Servers            yaml.Node
}

// entries returns the items of the pool's list of servers, or nil if it has no list.
func (p pool) entries() []*yaml.Node {
	list := cmp.Or(p.Servers.Alias, &p.Servers)
	if list.Kind != yaml.SequenceNode {
		return nil
	}
	return list.Content
}

// twemproxy reads the servers of a pool in twemproxy's YAML configuration, or in the
// settings of one pool.
func (p *parser) twemproxy() error {
	pools, err := p.pools()
	if err != nil {
		return p.onLine(0, err)
	}
	p.identified = true
	name, pool, err := p.choose("twemproxy pools", pools)
	if err != nil {
		return err
	}
	t := &p.top
	t.Form, t.how, t.System = Config, strings.TrimSpace("the twemproxy pool "+name), compat.Options{Scheme: compat.Twemproxy, Tag: pool.Tag}
	if pool.Hash != "" && t.System.Hash.UnmarshalText([]byte(pool.Hash)) != nil {
		t.UnknownHash = pool.Hash
	}
	if cmp.Or(pool.Distribution, "ketama") != "ketama" {
		t.Unlike = "the pool has distribution " + pool.Distribution + ", not ketama"
	}
	for _, entry := range pool.entries() {
		if err := p.twemproxyServer(poolServerPattern, entry.Line, cmp.Or(entry.Alias, entry).Value); err != nil {
			// Other programs also have a list named servers, but not with entries like these.
			p.identified = len(t.Nodes) > 0 || strings.Count(entry.Value, ":") > 1 && !strings.Contains(entry.Value, "://")
			return err
		}
	}
	return nil
}

// pools decodes the input, and returns its pools by name. The name is "" if the input
// has only the settings of one pool.
func (p *parser) pools() (map[string]pool, error) {
	if err := memory.Check(parseBytes(p.data) + yamlBytes(p.data)); err != nil {
		p.identified = true
		return nil, err
	}
	const other = "the input looks like YAML, but is not a twemproxy configuration"
	documents := yaml.NewDecoder(bytes.NewReader(p.data))
	var first yaml.Node
	if err := documents.Decode(&first); err != nil {
		return nil, fmt.Errorf("%s: %w", other, err)
	}
	var second any
	if err := documents.Decode(&second); second != nil || err != nil && err != io.EOF {
		return nil, errors.New("the input has several YAML documents; keep the one with twemproxy's pools")
	}
	var only pool
	if first.Decode(&only) == nil && only.entries() != nil {
		return map[string]pool{"": only}, nil
	}
	var pools map[string]pool
	err := first.Decode(&pools)
	if err != nil && !errors.As(err, new(*yaml.TypeError)) {
		return nil, fmt.Errorf("%s: %w", other, err)
	}
	maps.DeleteFunc(pools, func(_ string, p pool) bool { return p.entries() == nil })
	if err != nil || len(pools) == 0 {
		return nil, fmt.Errorf("%s: want pools that each have a list of servers", other)
	}
	return pools, nil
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
	p.top.ZonesUnknown = true
	for l := range lines(text) {
		if entry := serverEntry(l.text); entry == "" {
			p.top.Skipped++
		} else if err := p.twemproxyServer(serverPattern, l.number, entry); err != nil {
			return err
		}
	}
	return nil
}

// twemproxyServer adds a server under the name that twemproxy hashes.
func (p *parser) twemproxyServer(pattern *regexp.Regexp, line int, entry string) error {
	m := pattern.FindStringSubmatch(entry)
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
	p.top.weightLimit = hashring.MaxWeight // to reproduce the placement as closely as possible
	return p.add(line, hashring.Node{ID: cmp.Or(alias, address), Weight: weight})
}
