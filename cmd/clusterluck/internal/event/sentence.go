package event

import (
	"cmp"
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

// Sentence says in words what an event tells.
func Sentence(e membership.Event) string {
	node, by := cli.Safe(e.Node), cli.Safe(e.By)
	text := map[membership.EventKind]string{
		membership.Entered:    node + " entered the ring",
		membership.Reweighted: fmt.Sprintf("%s now has weight %d (was %d)", node, e.Weight, e.Was),
		membership.Exited:     node + " is no longer in the ring",
		membership.Conflict:   "concurrent changes to " + node + " conflicted, and this change won",
		membership.Ousted:     "this node was removed from the ring and is now standalone",
		membership.Left:       "this node left the ring and is now standalone",
		membership.Configured: "the cluster settings changed",
		membership.Up:         node + " is up",
		membership.Suspected:  node + " is not responding",
		membership.Down:       node + " is taken for dead, and stays in the ring",
		membership.Stopped:    node + " shut down gracefully, and stays in the ring",
		membership.Changed:    node + " changed its address or metadata",
		membership.Foreign:    node + " was inserted, but belongs to a different ring: meet it or remove it",
		membership.Crowded:    "the ring's table of node IDs is three quarters full",
		membership.Clash:      "duplicate node ID: another process is node " + node,
		membership.Rotated:    "the cluster's cookies changed",
		membership.Drifted:    "the clock of " + node + " differs too much from this node's clock",
		membership.InTime:     "the clock of " + node + " is in sync again",
		membership.Unsigned:   "ignored a change by " + by + " to " + node + ": it has no operator signature",
		membership.Message:    fmt.Sprintf("%s broadcast %s on topic %q", node, cli.Count(len(e.Body), "byte"), cli.Safe(e.Topic)),
		membership.Unsaved:    "the state cannot be written to disk",
		membership.Saved:      "the state can be written again",
		membership.Resync:     fmt.Sprintf("missed events %d to %d: read the member list again", e.From, e.Seq),
	}[e.Kind]
	text = cmp.Or(text, cli.Safe(string(e.Kind))+" "+node) // of a node that is newer
	if e.Kind == membership.Resync && e.Seq < e.From {
		text = "this node restarted: read the member list again"
	}
	switch e.Kind {
	case membership.Entered, membership.Exited, membership.Reweighted, membership.Conflict, membership.Ousted:
		text += how(cli.Safe(e.Reason), e.Node, by)
	}
	if e.Why != "" {
		text += " (" + cli.Line(e.Why) + ")"
	}
	return text
}

// how says who did something to a node, as the end of a sentence.
func how(reason, node, by string) string {
	switch {
	case reason == "":
		return ""
	case reason == "met":
		return ": it joined through a member"
	case by == "" || by == cli.Safe(node):
		return ": " + reason
	}
	return ": " + reason + " by " + by
}
