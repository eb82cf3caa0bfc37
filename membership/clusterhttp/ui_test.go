package clusterhttp

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

// fullState returns a state with a row in each table, and with text in each of its strings.
func fullState(text string) state {
	return state{
		Node: text, Ring: text, Layout: text, Sentence: text,
		Problems: []Problem{{Text: text}},
		Pools:    []pool{{Name: text, Members: []poolMember{{ID: text}}}},
		Stores:   []StoreStats{{Name: text, State: text, Nodes: []string{text}}},
		Kinds:    []kindTotal{{Kind: text, Hosts: 1}, {Kind: text}},
		Entities: []membership.EntityStats{{Kind: text}},
		Links:    []membership.Link{{Node: text, Via: text, Addr: text}, {Error: text}},
		Servers:  []server{{Name: text}, {Name: text, Internal: true}},
		Members: []member{{
			ID: text, Addr: text, Zone: text, Status: membership.Status(text),
			Pools: []string{text},
		}},
	}
}

func TestTextStaysTextInEverySlot(t *testing.T) {
	page, err := files.ReadFile("static/page.html")
	if err != nil {
		t.Fatal(err)
	}
	render := func(text string) string { return string(fill(markup(page), slotsOf(fullState(text)))) }

	plain := render("PLAIN")
	if strings.Contains(plain, "%!") || strings.Contains(plain, "&lt;") {
		t.Errorf("a slot or a value is missing, or markup was escaped:\n%s", plain)
	}
	want := strings.ReplaceAll(plain, "PLAIN", "&lt;i&gt;&#34;&#39;&amp;${node}%v")
	if got := render(`<i>"'&${node}%v`); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
