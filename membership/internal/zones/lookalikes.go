package zones

import (
	"maps"
	"slices"
	"strings"
	"unicode"
)

// Lookalikes returns the zones that differ from another only in case, white space or punctuation, such as "east" and
// "East ". Those that look alike are adjacent. Placement takes them for different failure domains.
func Lookalikes(zones []string) (alike []string) {
	spellings := make(map[string][]string)
	for _, zone := range slices.Compact(slices.Sorted(slices.Values(zones))) {
		if zone != "" {
			name := essence(zone)
			spellings[name] = append(spellings[name], zone)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(spellings)) {
		if len(spellings[name]) > 1 {
			alike = append(alike, spellings[name]...)
		}
	}
	return alike
}

// essence returns a zone in lower case, without white space, punctuation and invisible characters. It keeps two numbers
// apart, because "rack-1-12" and "rack-11-2" are no misspellings of each other.
func essence(zone string) string {
	words := strings.FieldsFunc(strings.ToLower(zone), func(r rune) bool {
		return unicode.IsSpace(r) || unicode.In(r, unicode.P, unicode.C)
	})
	const digits = "0123456789"
	var name string
	for _, word := range words {
		if strings.TrimRight(name, digits) != name && strings.TrimLeft(word, digits) != word {
			name += " "
		}
		name += word
	}
	return name
}
