package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/internal/escape"
)

//go:embed page.html
var pageText string

// A page is the data of the HTML template.
type page struct {
	Title  string
	Colors []string
	Files  []pageFile
}

type pageFile struct {
	Name     string
	Anchor   string
	Facts    []fact
	Warning  string
	Overview *pageTable
	BestKey  string
	Heading  string
	Summary  []string
	Figures  []figure
	Tables   []pageTable
	Notes    []string
}

type fact struct{ Name, Text string }

type figure struct {
	Title, Means, Describe string
	Wide, Narrow           template.HTML
	Log                    bool
	Unit                   string
	Table                  pageTable
}

type pageTable struct {
	Caption string
	Head    []string
	Rows    []pageRow
	Named   bool // a heading names the table, so its caption is hidden
}

type pageRow struct {
	Mark  template.HTML
	Cells []cell
}

type cell struct {
	Text, Small string
	Best        bool
}

// writeHTML writes a self-contained page.
func writeHTML(w io.Writer, files []Named) error {
	tmpl, err := template.New("page").Parse(pageText)
	if err != nil {
		return err
	}
	p := page{Title: "ringbench"}
	for _, h := range hues() {
		p.Colors = append(p.Colors, hex(h))
	}
	styles := newPalette(files...)
	for i, f := range files {
		pf, err := newPageFile(f, i, styles)
		if err != nil {
			return err
		}
		p.Files = append(p.Files, *pf)
	}
	if len(files) == 1 {
		p.Title = "ringbench: " + escape.Terminal(files[0].File.Keys.Source)
		if ofClocks(files[0].File) {
			p.Title = "ringbench: clocks"
		}
	}
	return tmpl.Execute(w, p)
}

func newPageFile(f Named, i int, styles palette) (*pageFile, error) {
	pf := &pageFile{Name: escape.Terminal(filepath.Base(f.Name)), Anchor: fmt.Sprintf("result-%d", i+1), Warning: warning(f.File), BestKey: bestKey}
	m := f.File.Machine
	commit := ""
	if m.Commit != "" {
		commit = ", commit " + m.Commit
	}
	name, text := subjectText(f.File)
	pf.Facts = slices.Concat([]fact{{name, text}}, replicaFacts(f.File), []fact{
		{"Machine", machineText(f.File)},
		{"Command", strings.Join(m.Command, " ")},
		{"Seed", fmt.Sprint(m.Seed)},
		{"Made", f.File.Created.Format("2006-01-02 15:04 MST") + " by ringbench " + f.File.Version + commit},
	})
	for i, raw := range pf.Facts {
		pf.Facts[i] = fact{strings.ToUpper(raw.Name[:1]) + raw.Name[1:], escape.Terminal(raw.Text)}
	}
	for _, c := range charts(f.File, styles) {
		if !c.drawable() {
			continue
		}
		fig, err := c.figure()
		if err != nil {
			return nil, err
		}
		pf.Figures = append(pf.Figures, *fig)
	}
	all := views(f.File)
	s := summarize(f.File)
	if len(all) > 0 {
		v := all[s.view]
		t := newPageTable(v.caption, v.grid(v.shown(false)))
		t.Named = true
		pf.Overview = &t
	}
	pf.Heading, pf.Summary = s.title, s.lines
	for _, text := range append(legend(all), fullNotes(f.File)...) {
		pf.Notes = append(pf.Notes, escape.Terminal(text))
	}
	for _, t := range tables(f.File) {
		pf.Tables = append(pf.Tables, newPageTable(t.caption, t.grid))
	}
	return pf, nil
}

// figure draws the chart for wide and for narrow pages.
func (c *chart) figure() (*figure, error) {
	f := &figure{Title: c.title, Means: c.means, Describe: c.describe(), Log: c.logarithmic(), Unit: c.unit, Table: c.table()}
	for _, size := range []struct {
		width int
		to    *template.HTML
	}{{620, &f.Wide}, {328, &f.Narrow}} {
		height := 320
		if len(c.nodes) == 1 {
			height = 60 + 28*len(c.series)
		}
		s, err := c.svg(size.width, height)
		if err != nil {
			return nil, err
		}
		// The renderer has escaped all text in the SVG.
		*size.to = template.HTML(s)
	}
	return f, nil
}

// table returns the chart's values as a table.
func (c *chart) table() pageTable {
	t := pageTable{Caption: c.title, Head: []string{c.thing}, Named: true}
	for _, n := range c.nodes {
		t.Head = append(t.Head, Group(n)+" "+c.sized)
	}
	for _, s := range c.series {
		row := pageRow{Mark: glyph(s.style), Cells: []cell{{Text: s.label}}}
		for _, n := range c.nodes {
			var cl cell
			for _, d := range s.points {
				if d.nodes == n {
					cl.Text, cl.Small = valueText(d.row), marginText(d.row)
				}
			}
			row.Cells = append(row.Cells, cl)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func newPageTable(caption string, g *Grid) pageTable {
	t := pageTable{Caption: caption, Head: g.Rows[0]}
	for i, cells := range g.Rows[1:] {
		var row pageRow
		for j, text := range cells {
			value, small, _ := strings.Cut(text, " "+sign)
			if small != "" {
				small = sign + small
			}
			row.Cells = append(row.Cells, cell{value, small, g.marked[[2]int{i + 1, j}]})
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// glyph returns the plot marker of a series, for use in tables.
func glyph(i int) template.HTML {
	forms := [shapes]string{
		`<circle cx="6" cy="6" r="4" class="f"/>`,
		`<rect x="2" y="2" width="8" height="8" class="f"/>`,
		`<path d="M6 1.5 10.5 10h-9z" class="f"/>`,
		`<circle cx="6" cy="6" r="3.5"/>`,
		`<rect x="2.5" y="2.5" width="7" height="7"/>`,
		`<path d="M6 2 10 9.5H2z"/>`,
		`<path d="M2.5 2.5l7 7m0-7l-7 7"/>`,
		`<path d="M6 1.5v9M1.5 6h9"/>`,
	}
	// Only numbers and constants are interpolated, so no escaping is needed.
	return template.HTML(fmt.Sprintf(`<svg class="m" viewBox="0 0 12 12" aria-hidden="true" style="color:var(--c%d)">%s</svg>`,
		i%len(hues()), forms[shape(i)]))
}
