package membership

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/nodelog"
)

func TestEveryKindOfEventHasALogLine(t *testing.T) {
	for _, kind := range kinds {
		if nodelog.LineOf(string(kind)).Message == "" {
			t.Errorf("the event %s has no message", kind)
		}
	}
}
