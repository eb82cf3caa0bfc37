package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

// Brief formats a duration with two or three significant digits, in ASCII.
func Brief(d time.Duration) string {
	unit := time.Duration(1)
	for unit < time.Second && d >= 1000*unit {
		unit *= 10
	}
	return strings.Replace(d.Round(unit).String(), "\u00b5", "u", 1)
}

// RingTitle returns the name of a ring for the first line of a report.
func RingTitle(name string) string {
	if name == "" {
		return "the ring"
	}
	return `ring "` + cli.Safe(name) + `"`
}

// listMax is the number of IDs that [List] prints in full.
const listMax = 6

// List formats IDs for a sentence, and abbreviates a long list.
func List(ids []string) string {
	safe := make([]string, 0, listMax)
	for _, id := range ids[:min(len(ids), listMax)] {
		safe = append(safe, cli.Safe(id))
	}
	text := strings.Join(safe, ", ")
	if more := len(ids) - listMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// Condition describes a status as the predicate of a sentence.
func Condition(s membership.Status) string {
	switch s {
	case membership.StatusAlive:
		return "is up"
	case membership.StatusSuspect:
		return "is suspect, and will be declared down unless it refutes in time"
	case membership.StatusDown:
		return "is down"
	case membership.StatusStopped:
		return "has shut down gracefully"
	case membership.StatusUnheard:
		return "has never been seen"
	}
	return "is " + cli.Safe(string(s))
}
