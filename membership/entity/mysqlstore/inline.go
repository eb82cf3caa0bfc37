package mysqlstore

import (
	"fmt"
	"strings"
)

// inline replaces each question mark in one of the store's own statements with the literal of an
// argument. Bytes become hexadecimal, which needs no escaping in any SQL mode or character set.
func inline(statement string, args []any) (string, error) {
	parts := strings.Split(statement, "?")
	if len(args) != len(parts)-1 {
		return "", fmt.Errorf("got %d arguments for %d placeholders", len(args), len(parts)-1)
	}
	var b strings.Builder
	for i, arg := range args {
		b.WriteString(parts[i])
		switch arg.(type) {
		case []byte:
			fmt.Fprintf(&b, "x'%x'", arg)
		case int, int64, bool:
			fmt.Fprint(&b, arg)
		default:
			return "", fmt.Errorf("invalid argument of type %T", arg)
		}
	}
	b.WriteString(parts[len(args)])
	return b.String(), nil
}
