package roster_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

func TestStoreIsLocalButItsWrapperIsNot(t *testing.T) {
	type file struct{ roster.LocalStore }
	s := new(file)
	s.LocalStore = roster.NewLocalStore(s)
	if !roster.IsLocal(s) {
		t.Error("the store is not local")
	}
	for _, other := range []any{struct{ *file }{s}, "another store", nil} {
		if roster.IsLocal(other) {
			t.Errorf("a store of type %T is local", other)
		}
	}
}
