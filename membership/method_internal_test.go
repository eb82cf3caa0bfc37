package membership

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestKeyCallHasEveryFieldOfItsMethod(t *testing.T) {
	type method = genserver.Method[int, string]
	for m, want := range map[method]KeyCall{
		{Server: "s", Name: "n"}: {Key: "k", Value: 7, Server: "s", Event: "n"},
		{Copies: 3}:              {Key: "k", Value: 7, Copies: 3},
		{Balanced: true}:         {Key: "k", Value: 7, Balanced: true},
		{Idempotent: true}:       {Key: "k", Value: 7, Idempotent: true},
	} {
		if got := keyCallOf(m, "k", 7); got != want {
			t.Errorf("%+v gives %+v, want %+v", m, got, want)
		}
	}
}
