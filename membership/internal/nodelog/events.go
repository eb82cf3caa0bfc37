package nodelog

import (
	"log/slog"
	"strings"
)

// An EventLine is the level and the message with which a kind of event is logged.
type EventLine struct {
	Level   slog.Level
	Message string
}

// eventLines has a line for each value of membership.EventKind that a node emits. An eviction is no
// warning: the member has either caused one by going down, or has stopped as planned. Nor is a failing
// store, which each host logs as an error.
var eventLines = map[string]EventLine{
	"entered":         {slog.LevelInfo, "member entered the ring"},
	"reweighted":      {slog.LevelInfo, "member has a new weight"},
	"exited":          {slog.LevelInfo, "member is no longer in the ring"},
	"conflict":        {slog.LevelWarn, "concurrent changes to a member conflicted, and this change won"},
	"ousted":          {slog.LevelWarn, "this node was removed from the ring and is now standalone"},
	"left":            {slog.LevelInfo, "this node left the ring and is now standalone"},
	"configured":      {slog.LevelInfo, "the cluster settings changed"},
	"up":              {slog.LevelInfo, "member is up"},
	"suspected":       {slog.LevelDebug, "member is not responding"},
	"down":            {slog.LevelWarn, "member is declared down, and stays in the ring"},
	"stopped":         {slog.LevelInfo, "member shut down gracefully, and stays in the ring"},
	"changed":         {slog.LevelInfo, "member changed"},
	"foreign":         {slog.LevelWarn, "node belongs to a different ring: meet it, or remove it if this ring lists it"},
	"crowded":         {slog.LevelWarn, "the ring's table of node IDs is three quarters full"},
	"clash":           {slog.LevelError, "duplicate node ID: another process has the ID of this node"},
	"rotated":         {slog.LevelInfo, "the cluster's cookies changed"},
	"drifted":         {slog.LevelWarn, "the clock of a member differs too much from this node's clock"},
	"in-time":         {slog.LevelInfo, "the clock of a member is in sync again"},
	"unsigned":        {slog.LevelWarn, "ignored a change that has no operator signature"},
	"message":         {slog.LevelDebug, "member broadcast a message"},
	"unsaved":         {slog.LevelError, "failed to save state"},
	"saved":           {slog.LevelInfo, "the state can be written again"},
	"discarded":       {slog.LevelWarn, "discarded entity states"},
	"store-failed":    {slog.LevelInfo, "this node cannot use the store of its entities"},
	"store-recovered": {slog.LevelInfo, "this node can use the store of its entities again"},
	"relayed":         {slog.LevelWarn, "member is connected through a relay; check the network between the two nodes"},
	"unreachable":     {slog.LevelWarn, "member is alive, but this node cannot connect to it"},
	"direct":          {slog.LevelInfo, "member is connected directly again"},

	"replicated-created":  {slog.LevelInfo, "a replicated store was created"},
	"replicated-moving":   {slog.LevelInfo, "a replicated store began a handoff"},
	"replicated-moved":    {slog.LevelInfo, "a replicated store finished its handoff"},
	"replicated-damaged":  {slog.LevelError, "the storage of a replicated store is damaged"},
	"replicated-repaired": {slog.LevelInfo, "a replicated store has repaired its storage"},
}

// LineOf returns the line of a kind of event. That of an unknown kind has the level Info, and no message.
func LineOf(kind string) EventLine { return eventLines[kind] }

// ForReplica rewrites the description of a member that is down for an instance of a store, whose operator has
// nothing to do.
func ForReplica(text string) string {
	return strings.Replace(text, "stays in the ring", "is evicted unless it still uses the database", 1)
}
