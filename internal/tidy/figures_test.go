package tidy_test

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	// summaryRow matches a row that summarizes a benchmark. The title of its link names the
	// row of the generated page:
	//
	//	| [label](page "row") | ours | contender: value | 9x faster |
	summaryRow = regexp.MustCompile(`^\| \[[^\]]+\]\((\S+) "([^"]+)"\) \| ([^|]+) \| ([^:|]+): ([^|]+) \| (over )?([\d.]+)x (\w+) \|$`)
	quantity   = regexp.MustCompile(`^([\d.,]+) ?(ns|us|\x{b5}s|ms|s|k/s|/s|B)\b`)
	unitSizes  = map[string]float64{"ns": 1e-9, "us": 1e-6, "\u00b5s": 1e-6, "ms": 1e-3, "s": 1, "k/s": 1e3, "/s": 1, "B": 1}
)

const summaryHead = "| benchmark | clusterluck | alternative | result |"

// checkFigures finds rows of benchmark summaries that disagree with the generated tables.
func checkFigures(repo *tree) []string {
	var findings []string
	for _, p := range repo.pages {
		inside := false
		for i, line := range p.prose {
			if inside = line == summaryHead || inside && line != ""; !inside || !strings.HasPrefix(line, "| ") || line == summaryHead {
				continue
			}
			if err := checkSummary(repo, p, line); err != nil {
				findings = append(findings, fmt.Sprintf("%s:%d: %v", p.name, i+1, err))
			}
		}
	}
	return findings
}

func checkSummary(repo *tree, p page, line string) error {
	m := summaryRow.FindStringSubmatch(line)
	if m == nil {
		return fmt.Errorf("the row does not match %s", summaryRow)
	}
	file, _, _ := p.resolve(m[1])
	row, contender := "| "+m[2]+" | ", strings.ReplaceAll(strings.ToLower(m[4]), " over ", " ")
	var cells []string // ours first
	for line := range strings.Lines(read(repo, file)) {
		if rest, ok := strings.CutPrefix(line, row); ok {
			cells = append(cells, strings.Split(strings.ReplaceAll(rest, "; ", " | "), " | ")...)
		}
	}
	i := slices.IndexFunc(cells, func(cell string) bool {
		named := strings.HasPrefix(strings.ToLower(cell), contender+" ")
		return named && quantity.MatchString(cell[len(contender)+1:])
	})
	if i < 0 {
		return fmt.Errorf("%s has no row %q with contender %q", file, m[2], contender)
	}
	var shown [2]float64
	for j, pair := range [][2]string{{m[3], cells[0]}, {m[5], cells[i][len(contender)+1:]}} {
		got, slack := parseQuantity(pair[0])
		want, _ := parseQuantity(pair[1])
		if shown[j] = got; !(math.Abs(got-want) <= slack) {
			return fmt.Errorf("got %s, but %s has %s", pair[0], file, pair[1])
		}
	}
	ratio := shown[1] / shown[0]
	if rate := strings.Contains(m[3], "/s"); rate != (m[8] == "slower" || m[8] == "larger") {
		ratio = 1 / ratio
	}
	claim, slack := parseNumber(m[7])
	if bound := m[6] != ""; bound && ratio < claim || !bound && math.Abs(ratio-claim) > slack {
		return fmt.Errorf("got %s%sx %s, but the values give %.3gx", m[6], m[7], m[8], ratio)
	}
	return nil
}

// parseQuantity is parseNumber for text that starts with a number and a unit. It returns
// NaN for other text.
func parseQuantity(text string) (value, slack float64) {
	m := quantity.FindStringSubmatch(text)
	if m == nil {
		return math.NaN(), 0
	}
	value, slack = parseNumber(m[1])
	return value * unitSizes[m[2]], slack * unitSizes[m[2]]
}

// parseNumber returns a number and its rounding error: half of the last digit, which in a
// number with commas is the last that is not zero.
func parseNumber(text string) (value, slack float64) {
	digits := strings.ReplaceAll(text, ",", "")
	value, _ = strconv.ParseFloat(digits, 64)
	_, decimals, _ := strings.Cut(digits, ".")
	place := -len(decimals)
	if digits != text {
		place = len(digits) - len(strings.TrimRight(digits, "0"))
	}
	return value, 0.5001 * math.Pow10(place)
}

func TestCheckFigures(t *testing.T) {
	const tables = "| owner | 26.2 ns (20-30) | lib 231 ns | 8.8x lower |\n" +
		"| casts | 6.43 k/s | rpc tls 6.84 k/s | - |\n| casts | rpc 9 k/s; Erlang 18.6 k/s (18-19) |\n"
	var cases []planted
	for row, want := range map[string]string{
		`"owner") | 26 ns | lib: 231 ns | 8.9x faster`:                 "",
		`"owner") | 26 ns | lib: 231 ns | over 5x faster`:              "",
		`"casts") | 6,400/s, encrypted | Erlang: 18,600/s | 3x slower`: "",
		`"casts") | 6,400/s | RPC over TLS: 6,800/s | 1.1x slower`:     "",
		`"owner") | 25 ns | lib: 231 ns | 9x faster`:                   "got 25 ns, but",
		`"owner") | 26 ns | lib: 231 us | 9x faster`:                   "got 231 us, but",
		`"owner") | 26 ns | lib: 231 ns | 9.4x faster`:                 "got 9.4x faster, but",
		`"owner") | 26 ns | lib: 231 ns | over 10x faster`:             "got over 10x faster, but",
		`"casts") | 6,400/s, encrypted | Erlang: 18,600/s | 3x faster`: "got 3x faster, but",
		`"owner") | 26 ns | other: 231 ns | 9x faster`:                 "docs/b.md has no row",
		`"gone") | 26 ns | lib: 231 ns | 9x faster`:                    "docs/b.md has no row",
		`) | 26 ns | lib: 231 ns | 9x faster`:                          "the row does not match",
	} {
		c := planted{name: row, tree: map[string]string{
			"docs/b.md": tables, "README.md": summaryHead + "\n|---|---|---|---|\n| [a](docs/b.md " + row + " |\n\n| other | table |\n",
		}}
		if want != "" {
			c.wants = []string{"README.md:3: " + want}
		}
		cases = append(cases, c)
	}
	check(checkFigures).run(t, cases)
}
