package report

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/clusterluck/clusterluck/internal/escape"
)

// writeMarkdown writes the main tables, the summary, and then every measurement.
func writeMarkdown(w io.Writer, files []Named) error {
	p := &printer{w: w}
	list := func(items []string) {
		p.line("")
		for _, item := range items {
			p.line("- %s", escape.Markdown(item))
		}
	}
	for i, f := range files {
		if i > 0 {
			p.line("")
		}
		title := "ringbench"
		if f.Name != "" {
			title = filepath.Base(f.Name)
		}
		p.line("# %s", escape.Markdown(title))
		if text := warning(f.File); text != "" {
			p.line("\n> %s", escape.Markdown(text))
		}
		name, text := subjectText(f.File)
		facts := []string{name + ": " + text}
		for _, fact := range replicaFacts(f.File) {
			facts = append(facts, fact.Name+": "+fact.Text)
		}
		list(append(facts, "machine: "+machineText(f.File), "command: "+strings.Join(f.File.Machine.Command, " ")))
		p.line("- seed: %d", f.File.Machine.Seed)
		for _, v := range views(f.File) {
			p.line("\n## %s\n", v.caption)
			p.do(v.grid(v.shown(false)).Markdown)
		}
		p.line("\nBold: %s.", bestKey)
		if s := summarize(f.File); len(s.lines) > 0 {
			p.line("\n## %s", s.title)
			list(s.lines)
		}
		p.line("\n## All measurements")
		for _, t := range tables(f.File) {
			p.line("\n### %s\n", t.caption)
			p.do(t.grid.Markdown)
		}
		list(fullNotes(f.File))
	}
	return p.err
}
