// Package placement says who is in the ring, and merges what members did about it
// while they could not hear each other.
//
// An [Entry] holds what is known of one id: the operations on it that no later one
// came in place of, and which operations were seen. There is nearly always one. An
// operation comes in place of those that its author knew of, whatever clocks say;
// two that did not know of each other stay side by side, and a [Policy] picks the
// same winner everywhere.
//
// [Merge] is a join: members that received the same entries, in any order and any
// number of times, hold the same. It works entry by entry, and entries are never
// forgotten, a removal least of all: that is why no old message and no member that
// was away can undo one. See docs/design.md.
//
// Entries do not change once they are made, so any number of goroutines and of
// simulated members may share one. A [Table] and an [Author] have one owner.
package placement
