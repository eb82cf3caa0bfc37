package stage_test

import (
	"context"
	"io"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A process that goes on without its node would look well to whoever watches processes.
func TestProcessesEndWithTheirNode(t *testing.T) {
	for _, byItself := range []bool{true, false} {
		in, stop := io.Pipe() // as long as it is open the process is wanted
		ends := func(_ context.Context, c *membership.Cluster) (string, error) {
			if byItself {
				return "", c.Close()
			}
			return "", stop.Close()
		}
		setup := `{"id": "a", "addr": "127.0.0.1:0", "dir": "` + t.TempDir() + `", "page": true}`
		if err := stage.Play(t.Context(), setup, transport.NewCookie(), in, io.Discard, ends); (err != nil) != byItself {
			t.Errorf("the node ended by itself: %v; the process says %v", byItself, err)
		}
	}
}
