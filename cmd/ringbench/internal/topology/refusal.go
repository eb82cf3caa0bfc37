package topology

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
)

// shapes lists the accepted inputs for the user whose file is none of them.
var shapes = []string{
	"a topology has one of these shapes:",
	"  lines  ID [WEIGHT [ZONE]], one node per line",
	"  table  CSV, or columns two spaces apart, that start with a header line such as id,weight,zone",
	`  JSON   ["a", {"id": "b", "weight": 2, "zone": "eu"}]`,
	"  other  an nginx upstream, a twemproxy pool, clusterluck's output, or a ring or table encoded by hashring",
}

// sampleMax is the number of bytes that are examined to suggest a command.
const sampleMax = 1 << 20

// A conversion is a shell command that turns an unrecognized input into a topology.
type conversion struct {
	purpose string // completes "to ..."
	command string // takes the file as its last argument
	repeats bool   // the command may print a node more than once
}

// refuse adds the accepted shapes and a conversion to err, unless the shape of the
// input is not the problem.
func (p *parser) refuse(err error) error {
	var e *Error
	if p.identified || !errors.As(err, &e) {
		return err
	}
	badValue := errors.Is(err, hashring.ErrDuplicate) || errors.Is(err, hashring.ErrWeight) || errors.Is(err, hashring.ErrID)
	otherColumns := p.top.Form == Table || errors.As(err, new(notNumberError))
	if badValue && len(p.top.Nodes) > 0 && !otherColumns {
		return err // the earlier nodes were fine
	}
	c, ok := convertDocument(p.data)
	if !ok {
		c = convertText(p.sample())
	}
	e.Advice = append(slices.Clone(shapes), p.suggest(c))
	return e
}

// sample returns the part of the input that is examined to suggest a command.
func (p *parser) sample() string { return string(p.data[:min(len(p.data), sampleMax)]) }

// suggest formats c as advice, with the command applied to the parser's input.
func (p *parser) suggest(c conversion) string {
	command := c.command
	if p.name != "stdin" {
		command += " " + shellQuote(strings.TrimSuffix(p.name, "#"+p.section))
	}
	if c.repeats {
		command += ` | awk '!seen[$0]++'` // unlike sort -u, this keeps the order, which some schemes depend on
	}
	return fmt.Sprintf("to %s, try: %s", c.purpose, command)
}

var shellSafe = regexp.MustCompile(`^[\w./][\w./,:@+-]*$`)

func shellQuote(s string) string {
	if shellSafe.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// The patterns of addresses, in syntax that both grep -E and package regexp accept.
const (
	ipPattern       = `[0-9]+(\.[0-9]+){3}(:[0-9]+)?`
	hostPortPattern = `[a-zA-Z][a-zA-Z0-9._-]*:[0-9]{2,5}`
	ipv6Pattern     = `\[[[:xdigit:]:.]+\]:[0-9]+`
)

// addressForms pairs each pattern with an expression that finds the matches of grep -w.
var addressForms = []struct {
	pattern string
	words   *regexp.Regexp
}{
	{ipv6Pattern, regexp.MustCompile(ipv6Pattern + `\b`)},
	{hostPortPattern, regexp.MustCompile(`\b` + hostPortPattern + `\b`)},
	{ipPattern, regexp.MustCompile(`\b` + ipPattern + `\b`)},
}

// convertAddresses returns a command that extracts the most common form of address from
// text, and the number of distinct addresses that it prints.
func convertAddresses(text string) (c conversion, count int) {
	for _, form := range addressForms {
		if n := countDistinct(form.words.FindAllString(text, -1)); n > count {
			c = conversion{"select only the addresses, from any column", "grep -owE " + shellQuote(form.pattern), true}
			count = n
		}
	}
	return c, count
}

// idSetting matches an attribute of XML, or a setting of TOML or HCL, that names a node.
var idSetting = regexp.MustCompile(`(?:^|\s)(` + strings.Join(idNames, "|") + `) *= *"[^"]+"`)

// convertText returns a command that extracts the likely IDs from lines of text.
func convertText(text string) conversion {
	if c, count := convertAddresses(text); count > 1 {
		return c
	}
	var rows []string
	for l := range lines(text) {
		if row := strings.TrimSpace(uncommented(l.text)); row != "" && len(rows) < headLines {
			rows = append(rows, row)
		}
	}
	setting := idSetting.FindStringSubmatch(text)
	switch {
	case setting != nil:
		return conversion{"list the values of " + setting[1], fmt.Sprintf(`sed -nE 's/(^|.*[[:blank:]])%s *= *"([^"]+)".*/\2/p'`, setting[1]), true}
	case len(rows) == 1 && !weighted.MatchString(rows[0]):
		return splitLine
	}
	return convertColumn(rows)
}

// splitLine converts nodes that share a line.
var splitLine = conversion{purpose: "list one node per line", command: `awk -F'[,;| \t]+' '{for (i = 1; i <= NF; i++) print $i}'`}

// convertColumn returns a command that prints the column with the most distinct names.
func convertColumn(rows []string) conversion {
	option, split := "", strings.Fields
	for _, separator := range strings.Split(separators, "") {
		lacking := slices.ContainsFunc(rows, func(row string) bool { return !strings.Contains(row, separator) })
		if len(rows) > 0 && !lacking && option == "" {
			option = "-F'" + strings.ReplaceAll(separator, "\t", `\t`) + "' "
			split = func(row string) []string { return trimmed(strings.Split(row, separator)) }
		}
	}
	// A first row without digits above one with digits is probably a header.
	const digits = "0123456789"
	condition := ""
	if len(rows) > 1 && len(split(rows[0])) > 1 && !strings.ContainsAny(rows[0], digits) && strings.ContainsAny(rows[1], digits) {
		condition, rows = " && row++", rows[1:]
	}
	names := make(map[int][]string) // by column
	for _, row := range rows {
		for i, cell := range split(row) {
			if nodeName.MatchString(cell) {
				names[i] = append(names[i], cell)
			}
		}
	}
	column := 0
	for i := range names {
		more := countDistinct(names[i]) - countDistinct(names[column])
		if more > 0 || more == 0 && i < column {
			column = i
		}
	}
	program := fmt.Sprintf(`/^[ \t]*[^][ \t\r#;=*-]/ && !/:\r?$/%s {print $%d}`, condition, column+1)
	return conversion{fmt.Sprintf("select column %d as the IDs", column+1), "awk " + option + shellQuote(program), true}
}

// nodeName matches a word that could name a node: it has a letter, or is an IP address.
var nodeName = regexp.MustCompile(`^[\w.:/@\[\]-]*([a-zA-Z]|\d\.\d+\.\d)[\w.:/@\[\]-]*$`)

func countDistinct(values []string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(values))))
}
