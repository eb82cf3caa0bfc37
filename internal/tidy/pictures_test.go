package tidy_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// imageMax is the size in bytes that an image must stay below. The images are part of the
// root module, so every user of the ring downloads them.
const imageMax = 150_000

var (
	inlineImage = regexp.MustCompile(`!\[([^\]]*)\](?:\(\s*<?([^)\s>]*))?`)
	htmlImage   = regexp.MustCompile(`<img\b[^>]*>`)
	htmlAlt     = regexp.MustCompile(`\salt="([^"]*)"`)
)

// An image is one embedded image of a page.
type image struct {
	link
	alt string
}

// images returns the images of the page, except those inside code. A tag or an alternative
// text may span lines. An image in the reference style has no target.
func (p page) images() (all []image) {
	lines := make([]string, len(p.prose))
	for i, line := range p.prose {
		lines[i] = codeSpan.ReplaceAllString(line, "code")
	}
	text := strings.Join(lines, "\n")

	add := func(offset int, target, alt string) {
		line := 1 + strings.Count(text[:offset], "\n")
		all = append(all, image{link{line, target}, alt})
	}
	for _, at := range inlineImage.FindAllStringIndex(text, -1) {
		m := inlineImage.FindStringSubmatch(text[at[0]:at[1]])
		add(at[0], m[2], m[1])
	}
	for _, at := range htmlImage.FindAllStringIndex(text, -1) {
		tag := text[at[0]:at[1]]
		add(at[0], firstGroup(htmlTarget, tag), firstGroup(htmlAlt, tag))
	}
	return all
}

// firstGroup returns the first submatch of re in text, or "" if re does not match.
func firstGroup(re *regexp.Regexp, text string) string {
	if m := re.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// checkPictures finds images and Mermaid diagrams without alternative text, and images that
// are not small files of the repository.
func checkPictures(repo *tree) []string {
	var findings []string
	for _, p := range repo.pages {
		findings = append(findings, imageFindings(repo, p)...)
		findings = append(findings, diagramFindings(p)...)
	}
	return findings
}

func imageFindings(repo *tree, p page) (findings []string) {
	for _, img := range p.images() {
		where := fmt.Sprintf("%s:%d: image %q", p.name, img.line, img.target)
		if strings.TrimSpace(img.alt) == "" {
			findings = append(findings, where+" has no alternative text")
		}

		file, _, local := p.resolve(img.target)
		switch {
		case img.target == "":
			findings = append(findings, where+" does not name its file inline")
		case !local || missing(repo, file):
			findings = append(findings, where+" is no file of the repository")
		case exists(repo, file):
			if size := len(read(repo, file)); size >= imageMax {
				findings = append(findings, fmt.Sprintf("%s has %d bytes, want fewer than %d", where, size, imageMax))
			}
		}
	}
	return findings
}

func diagramFindings(p page) (findings []string) {
	for _, b := range p.blocks {
		if b.lang != "mermaid" {
			continue
		}
		for _, field := range []string{"accTitle", "accDescr"} {
			filled := regexp.MustCompile(`\n` + field + `: *\S`)
			if !filled.MatchString(outdent(b.lines)) {
				findings = append(findings, fmt.Sprintf("%s:%d: diagram has no %s", p.name, b.line, field))
			}
		}
	}
	return findings
}

func TestCheckPictures(t *testing.T) {
	check(checkPictures).run(t, []planted{
		{
			name: "described pictures just below the limit, and what is no picture",
			tree: map[string]string{
				"docs/a.png": strings.Repeat("x", imageMax-1),
				"README.md":  "![A ring](docs/a.png)\n<img alt=\"A ring\"\nsrc=\"docs/a.png\">\n`![](no.png)` [](docs/a.md)\n",
				"docs/a.md":  "![A\nring](a.png \"title\")\n```mermaid\nflowchart\n  accTitle: A\n  accDescr: B\n```\n```text\n![](no.png)\n```\n",
			},
		},
		{
			name: "no alternative text",
			tree: map[string]string{
				"a.png":     "",
				"README.md": "![ ](a.png)\n<img src=\"a.png\">\n```mermaid\nflowchart\n  accDescr:\n  a --> b\n```\n",
			},
			wants: []string{
				`README.md:1: image "a.png" has no alternative text`,
				`README.md:2: image "a.png" has no alternative text`,
				"README.md:4: diagram has no accTitle",
				"README.md:4: diagram has no accDescr",
			},
		},
		{
			name: "too large, or of unknown size",
			tree: map[string]string{
				"a.png":     strings.Repeat("x", imageMax),
				"README.md": "![A](a.png)\n![B](b.png)\n![C](https://example.com/c.png)\n![D][d]\n",
			},
			wants: []string{
				`README.md:1: image "a.png" has 150000 bytes`,
				`README.md:2: image "b.png" is no file`,
				`README.md:3: image "https://example.com/c.png" is no file`,
				`README.md:4: image "" does not name its file`,
			},
		},
	})
}
