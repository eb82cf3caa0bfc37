package clusterhttp

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// A subject is a noun phrase for one or more members.
type subject struct {
	name        string
	capitalized string // empty if name is used as it is, as IDs are
	plural      bool
}

// leading returns the subject as the start of a sentence.
func (s subject) leading() string { return cmp.Or(s.capitalized, s.name) }

// does returns the start of a sentence with the verb that agrees with the subject.
func (s subject) does(singular, plural string) string {
	if s.plural {
		return s.leading() + " " + plural
	}
	return s.leading() + " " + singular
}

func kindsPhrase(kinds []string) string { return "the " + namesPhrase("entity kind", kinds).name }

// namesPhrase names the first of some things of one sort, as in "pool mail and 2 more".
func namesPhrase(noun string, names []string) subject {
	return subject{name: noun + " " + safeID(names[0]) + when(len(names) > 1, fmt.Sprintf(" and %d more", len(names)-1)), plural: len(names) > 1}
}

// list names the first few of one or more members.
func list(nodes []string) string {
	const most = 4
	var names []string
	for _, id := range nodes[:min(len(nodes), most)] {
		names = append(names, safeID(id))
	}
	if len(nodes) > most {
		names = append(names, fmt.Sprint(len(nodes)-most, " more"))
	}
	last := len(names) - 1
	if last <= 0 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// clauses joins the parts that are not empty.
func clauses(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(c string) bool { return c == "" }), "; ")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// count formats a number of things, with commas between the thousands.
func count[N int | uint64](n N, noun string) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits + " " + noun + when(n != 1, "s")
}

// brief formats a duration in its largest unit, as the page's script does.
func brief(d time.Duration) string {
	switch {
	case d >= 2*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	case d >= 2*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d >= time.Second:
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return fmt.Sprintf("%d ms", d.Milliseconds())
}

// operands returns the end of a command for a POSIX shell, after its flags.
func operands(args ...string) string {
	var words []string
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = append(words, "--")
	}
	for _, arg := range args {
		words = append(words, quote(arg))
	}
	return strings.Join(words, " ")
}

// quote returns arg as one printable word for a POSIX shell. Escaping or shortening the result would break it.
func quote(arg string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	switch {
	case arg != "" && strings.Trim(arg, plain) == "":
		return arg
	case escape(arg) == arg: // it is printable
		return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}

	var word strings.Builder
	for _, c := range []byte(arg) {
		if strings.IndexByte(plain, c) >= 0 {
			word.WriteByte(c)
		} else {
			fmt.Fprintf(&word, `\%03o`, c)
		}
	}
	return "$'" + word.String() + "'"
}

// commandTo returns the name of the command, with the flags that select a node.
func commandTo(node membership.State) string {
	host, port, err := net.SplitHostPort(node.Addr)
	if err != nil || node.Client || node.Registered { // the command finds an instance through its database
		return "clusterluck"
	}
	return "clusterluck" + when(host != "127.0.0.1", " -H "+quote(host)) + " -p " + quote(port)
}

// commandFor returns the command of a next step for the first of some members.
func commandFor(verb string, nodes []string) string {
	return "clusterluck " + verb + " " + operands(nodes[0]) + when(len(nodes) > 1, ", and the same for the others")
}
