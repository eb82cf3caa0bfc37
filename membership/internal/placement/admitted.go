package placement

import (
	"encoding/binary"
	"math"
)

// Admitted returns the earliest birth time, in Unix milliseconds, of the processes that the node's
// last admission covers. An older process belongs to a membership that has ended. Concurrent
// admissions all count. The result is 0 if any process is covered, as by the operations of earlier
// releases, or if the entry holds no admission.
func (e *Entry) Admitted() (born uint64) {
	found := false
	for _, op := range e.Ops() {
		if op.Kind == Present && (!found || op.admitted() < born) {
			born, found = op.admitted(), true
		}
	}
	return born
}

func (op Op) admitted() uint64 {
	born, _ := uvarint(op.More.Get(FieldAdmitted)) // 0 if it is missing or malformed
	return min(born, math.MaxInt64)                // leaves room for later births
}

// Admitting returns op as an admission of the processes that were born at the given time or later.
func (op Op) Admitting(born uint64) Op {
	if born > 0 {
		op.More = op.More.With(FieldAdmitted, string(binary.AppendUvarint(nil, born)))
	}
	return op
}
