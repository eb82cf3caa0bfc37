// Package storeclients has only tests. They record how the replicated store serves clients that write one key, in
// testdata/behavior/clients.txt. Each row is one program on the fake clock, with three members that are half a
// millisecond apart. These columns name a row:
//
//   - trip is the round trip between the clients and the members.
//   - clients is the number of clients, which take turns.
//   - size is the number of bytes in each value.
//   - rate is the number of writes in a second. The writes of a burst all begin at once.
//   - op is set if all writes are Sets, and clear if the last write is a Clear.
//
// Each write has a deadline of eight round trips, and at least half a second. These columns hold the result:
//
//   - failed is the percentage of the writes that have failed.
//   - median and worst are the durations of the writes, in milliseconds.
//   - newest is yes if a final Get returns the last Set's value first, or no value after a Clear. It is a dash if the
//     writes are so close that they overlap on the member, because any order is then possible.
//
// Goroutines that wake together run in any order, so a row fails only if it is clearly worse than its record.
//
//	go test ./integration/storeclients          # a sample of the rows
//	go test ./integration/storeclients -long    # all rows, as in .ci/run
//	go test ./integration/storeclients -update  # record the table again
package storeclients
