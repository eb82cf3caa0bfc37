// Package admission holds the rules that decide who is in a ring. Each decision changes nothing,
// and returns the [Verdict] of the first rule that applies. Package mesh executes the verdict of
// [Contact]. The other decisions are methods of [Facts]: package core executes their verdicts, and
// the model checker calls the same methods.
//
// A node is out of a ring if its entry is a tombstone. It has then left, or was removed: by an
// operator, or by an eviction, which is the only removal that it may undo by itself.
//
//   - meeting.go: who may enter. An explicit meeting is an operator's decision, and supersedes
//     any removal. An automatic one, such as a seed search, must not undo that of an operator, so
//     [Facts.Meet] and [Facts.Welcome] refuse it if either node is out of the other's ring.
//     That includes an evicted node, which returns only by repeating the meeting as an explicit one.
//     Such a return still yields to an operator's removal; see the rule "return-overruled".
//   - exit.go: how a node learns that it is out, and whether it returns. An evicted node returns by
//     the rule "readmit": of [Facts.Out] if it still had its ring, and of [Facts.Rejection] if not.
//     A node that has formed another ring meanwhile is a stray; see the rules whose names start with "stray-".
//   - epoch.go: how a node catches up with the collections of tombstones that it has missed.
//   - fork.go: what a fork is, and which side yields.
//
// docs/internals/protocol.md lists the rules in the same order, under the same names.
package admission
