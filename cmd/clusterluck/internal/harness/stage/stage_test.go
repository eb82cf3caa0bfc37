package stage_test

import (
	"context"
	"io"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A process that outlived its node would look healthy to a process supervisor.
func TestProcessesEndWithTheirNode(t *testing.T) {
	for _, byItself := range []bool{true, false} {
		in, stop := io.Pipe() // the process runs until this pipe is closed
		ends := func(_ context.Context, c *membership.Cluster) (string, error) {
			if byItself {
				return "", c.Close()
			}
			return "", stop.Close()
		}
		setup := `{"id": "a", "addr": "127.0.0.1:0", "dir": ` + strconv.Quote(t.TempDir()) + `, "page": true}`
		if err := stage.Play(t.Context(), setup, transport.NewCookie(), in, io.Discard, ends); (err != nil) != byItself {
			t.Errorf("the node closed by itself: %v; Play returned %v", byItself, err)
		}
	}
}
