package protocol_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

func TestNoticeSplitsIntoPartsThatFit(t *testing.T) {
	keys := slices.Repeat([][]byte{make([]byte, protocol.MaxKeyLen)}, 5000)
	messages := slices.Repeat([]protocol.SentMessage{{Body: make([]byte, 1000)}}, 5000)
	for name, whole := range map[string]protocol.Notice{
		"wake":     {Wake: true},
		"culprit":  {Culprit: true},
		"messages": {Messages: messages},
		"holds":    {Held: keys},
		"all":      {Messages: messages, Held: keys, Wake: true, Culprit: true},
	} {
		var joined protocol.Notice
		for _, part := range whole.Split() {
			size := len(part.Held)*protocol.MaxKeyLen + len(part.Messages)*messages[0].Size()
			if size > protocol.MaxStateSize {
				t.Errorf("%s: a part has %d bytes, want at most %d", name, size, protocol.MaxStateSize)
			}
			joined.Messages = append(joined.Messages, part.Messages...)
			joined.Held = append(joined.Held, part.Held...)
			joined.Wake = joined.Wake || part.Wake
			joined.Culprit = joined.Culprit || part.Culprit
		}
		if !reflect.DeepEqual(joined, whole) {
			t.Errorf("%s: the parts differ from the notice", name)
		}
	}
}
