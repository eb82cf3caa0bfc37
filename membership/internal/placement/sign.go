package placement

import (
	"crypto/ed25519"
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// free reports whether an operation on an id counts without an operator: what a node
// says of itself, and ring IDs, which describe no node.
func (op Op) free(id string) bool {
	if !IsNode(id) {
		return id != Config && id != Keys
	}
	return op.By == id
}

// NeedsOperator reports whether an operation that a member is about to write on an id
// counts only with the signature of an operator.
func (op Op) NeedsOperator(by, id string) bool {
	op.By = by
	return !op.free(id)
}

// Decided returns the time of the newest operation that counts with the signature of an
// operator only, if there are operators. What an author writes must be later than these,
// and need not be later than others: whoever has the cookie can write such, at the end of
// all times too.
func (e *Entry) Decided() (latest uint64) {
	for _, op := range e.Ops() {
		if !op.free(e.id) {
			latest = max(latest, op.At)
		}
	}
	return latest
}

// sign returns an operation with the signature of an operator, if it needs one.
func (op Op) sign(key ed25519.PrivateKey, id string, dot vectorclock.Dot) Op {
	if len(key) > 0 && !op.free(id) {
		op.More = op.More.With(FieldSignature, string(ed25519.Sign(key, op.signed(id, dot))))
	}
	return op
}

// signed returns what an operator signs: all that an operation says, on which id, and
// its dot, so that nobody can say the same again later.
func (op Op) signed(id string, dot vectorclock.Dot) []byte {
	op.More = op.More.With(FieldSignature, "")
	b := appendString([]byte("clk-go operation v1\x00"), id)
	b = binary.AppendUvarint(appendString(b, dot.Actor), dot.Count)
	return appendOp(b, op)
}

// verify reports whether one of the operators signed an operation.
func (op Op) verify(operators []ed25519.PublicKey, id string, dot vectorclock.Dot) bool {
	signature := []byte(op.More.Get(FieldSignature))
	if len(signature) != ed25519.SignatureSize {
		return false
	}
	said := op.signed(id, dot)
	return slices.ContainsFunc(operators, func(key ed25519.PublicKey) bool { return ed25519.Verify(key, said, signature) })
}

// Authorized reports whether an entry may take the place of what was known before, which may
// be nothing: each operation that is new has the signature of an operator, or needs none,
// and none that an operator signed is gone without a later one.
func Authorized(old, cur *Entry, operators []ed25519.PublicKey) bool {
	for dot, op := range cur.Ops() {
		if !op.free(cur.id) && !old.has(dot, op) && !op.verify(operators, cur.id, dot) {
			return false
		}
	}
	for dot, op := range old.Ops() {
		if !op.free(old.id) && !cur.has(dot, op) && cur.Latest() <= op.At {
			return false
		}
	}
	return true
}

func (e *Entry) has(dot vectorclock.Dot, op Op) bool {
	for d, o := range e.Ops() {
		if d == dot {
			return o.equal(op)
		}
	}
	return false
}
