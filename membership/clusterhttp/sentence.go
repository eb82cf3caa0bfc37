package clusterhttp

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
)

// sentence describes an event in one printable line.
func sentence(e membership.Event) string {
	node, by := safeID(e.Node), safeID(e.By)
	text := map[membership.EventKind]string{
		membership.Entered:            node + " entered the ring",
		membership.Reweighted:         fmt.Sprintf("%s now has weight %d (was %d)", node, e.Weight, e.Was),
		membership.Exited:             node + " is no longer in the ring",
		membership.Conflict:           "concurrent changes to " + node + " conflicted, and this change won",
		membership.Ousted:             "this node was removed from the ring and is now standalone",
		membership.Left:               "this node left the ring and is now standalone",
		membership.Configured:         "the cluster settings changed",
		membership.Up:                 node + " is up",
		membership.Suspected:          node + " is not responding",
		membership.Down:               node + " is declared down, and stays in the ring",
		membership.Stopped:            node + " shut down gracefully, and stays in the ring",
		membership.Changed:            node + " " + cmp.Or(safeLine(e.Change), "changed its address or metadata"),
		membership.Foreign:            node + " belongs to a different ring: meet it, or remove it if this ring lists it",
		membership.Crowded:            "the ring's table of node IDs is three quarters full",
		membership.Clash:              "duplicate node ID: another process is node " + node,
		membership.Rotated:            "the cluster's cookies changed",
		membership.Drifted:            "the clock of " + node + " differs too much from this node's clock",
		membership.InTime:             "the clock of " + node + " is in sync again",
		membership.Unsigned:           "ignored a change by " + by + " to " + node + ": it has no operator signature",
		membership.Message:            fmt.Sprintf("%s broadcast %s on topic %q", node, byteCount(len(e.Body)), safeID(e.Topic)),
		membership.Unsaved:            "the state cannot be written to disk",
		membership.Saved:              "the state can be written again",
		membership.Discarded:          fmt.Sprintf("%s lost %d of its states of the entity kind %s", node, e.Count, safeID(e.EntityKind)),
		membership.StoreFailed:        node + " cannot use the store of its entities",
		membership.StoreRecovered:     node + " can use the store of its entities again",
		membership.ReplicatedCreated:  "a replicated store was created",
		membership.ReplicatedMoving:   "a replicated store began a handoff",
		membership.ReplicatedMoved:    "a replicated store finished its handoff",
		membership.ReplicatedDamaged:  "a replicated store found damage on this node",
		membership.ReplicatedRepaired: "a replicated store repaired its damage",
		membership.Relayed:            "the connection to " + node + " is relayed by " + by,
		membership.Unreachable:        node + " is alive, but this node cannot connect to it",
		membership.Direct:             "the connection to " + node + " is direct again",
		membership.Resync:             fmt.Sprintf("missed events %d to %d: read the member list again", e.From, e.Seq),
	}[e.Kind]
	text = cmp.Or(text, safeID(string(e.Kind))+" "+node) // a kind from a later release

	// Each process numbers its events from 1. If the range of missed events runs backward, the reader has asked for a
	// number that this process has not reached, and so has that number from an earlier process.
	if e.Kind == membership.Resync && e.Seq < e.From {
		text = "this node restarted: read the member list again"
	}

	// A change of the ring also gets its reason and its author.
	switch e.Kind {
	case membership.Entered, membership.Exited, membership.Reweighted, membership.Conflict, membership.Ousted:
		text += how(safeID(e.Reason), e.Node, by)
	}
	// If the event has a Change, Why only names the member that reported it, so omit it.
	if e.Why != "" && e.Change == "" {
		text += " (" + safeLine(e.Why) + ")"
	}
	return text
}

// how returns the end of an event's sentence, with the reason and the author of the change.
func how(reason, node, by string) string {
	switch {
	case reason == "":
		return ""
	case reason == "met":
		return ": it met another node" // also true of a seed, which enters the ring when the first node contacts it
	case by == "" || by == safeID(node):
		return ": " + reason
	}
	return ": " + reason + " by " + by
}

func byteCount(n int) string {
	if n == 1 {
		return "1 byte"
	}
	return fmt.Sprintf("%d bytes", n)
}

// safeID escapes and shortens an untrusted name.
func safeID(text string) string { return shorten(escape(text), 48) }

// safeLine is safeID for an address or an error, which is rarely useful in part.
func safeLine(text string) string { return shorten(escape(text), 400) }

// safeAdvice is safeLine for an error that has a remedy. It cuts only the end, because a step must not lose its condition.
func safeAdvice(text string) string {
	const limit = 1000
	if runes := []rune(escape(text)); len(runes) > limit {
		return string(runes[:limit]) + "..."
	}
	return escape(text)
}

// escape replaces invalid UTF-8 and unprintable characters, such as terminal
// controls and bidirectional overrides, with escape sequences. It keeps backslashes, as the page's tables do.
func escape(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, n := utf8.DecodeRuneInString(text)
		switch {
		case n == 1 && (r == utf8.RuneError || !unicode.IsPrint(r)):
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case !unicode.IsPrint(r):
			b.WriteString(strings.Trim(fmt.Sprintf("%+q", r), "'"))
		default:
			b.WriteRune(r)
		}
		text = text[n:]
	}
	return b.String()
}

// shorten limits text to n runes. It removes the middle, because IDs often share a prefix.
func shorten(text string, n int) string {
	runes, head := []rune(text), n*2/3
	if len(runes) <= n {
		return text
	}
	return string(runes[:head]) + "..." + string(runes[len(runes)-(n-head-3):])
}
