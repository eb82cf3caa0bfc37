package protocol_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestLongErrorKeepsItsCauseAndMarksEachLoss(t *testing.T) {
	long := fmt.Errorf("run %s: %w", strings.Repeat("(?, ?), ", 500), errors.New("deadlock detected"))
	if text := protocol.OutcomeOf(long).Text; !strings.HasSuffix(text, "deadlock detected") || !strings.Contains(text, " [...] ") {
		t.Errorf("the outcome has the text %q", text)
	}

	result := protocol.Failure(&genserver.Error{Code: "db", Text: long.Error(), Data: make([]byte, wire.BodyMax)})
	if !bytes.Contains(result, []byte("deadlock detected"+wire.DataOmitted)) || len(result) > 2*wire.TextMax {
		t.Errorf("the result is %.2000q", []byte(result))
	}
}
