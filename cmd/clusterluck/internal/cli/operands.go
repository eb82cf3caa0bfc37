package cli

import (
	"fmt"
	"slices"
	"strings"
)

// Operands returns the end of a suggested command, in a form that is safe to paste into a shell. It must follow
// all flags.
func Operands(names ...string) string {
	var words []string
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = append(words, "--")
	}
	for _, name := range names {
		words = append(words, quote(name))
	}
	return strings.Join(words, " ")
}

// quote returns arg as one printable word for a POSIX shell.
func quote(arg string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:@"
	switch {
	case arg != "" && strings.Trim(arg, plain) == "":
		return arg
	case Message(arg) == arg: // it is printable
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
