package disk

// This file has the operations that change deadlines. An [Operation] is encoded as an array, which cannot gain a
// field, so each uses a flag that has no other meaning for its event.

import "github.com/clusterluck/clusterluck/membership/replicated/internal/record"

// Amend returns the operation with which a merge applies an amendment of some cells.
func Amend(stored []byte, a record.Amendment, cells record.Record) Operation {
	return Operation{Key: stored, Record: a.Encode(cells), HashOnly: true}
}

// incompleteResult is the result of an amendment that has failed for some cell.
var incompleteResult = Result{Hash: 2}

// Incomplete reports whether the result of a merge is that of an amendment that has failed for some cell.
func (r Result) Incomplete() bool { return r.Hash == incompleteResult.Hash }

// amendRecord sets r to a stored record after an encoded amendment, and returns its encoding.
func amendRecord(r *record.Record, stored, amendment []byte, horizon, now uint64) (amended []byte, result Result, err error) {
	*r = (*r)[:0]
	if err := r.Merge(stored); err != nil {
		return nil, result, err
	}
	r.Reclaim(horizon)
	complete, err := r.Amend(amendment, now)
	if !complete {
		result = incompleteResult
	}
	return r.Encode(), result, err
}

// sizeLimit returns the size that a limited merge of an encoded record may reach. An import can exceed MaxSize by itself.
func sizeLimit(data []byte) int {
	summary, _ := record.Summarize(data) // the merge has checked it
	return max(MaxSize, summary.Bytes)
}
