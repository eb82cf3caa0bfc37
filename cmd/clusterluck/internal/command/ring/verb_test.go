package ring

import (
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/transport"
)

// An error that the node returns must not get the exit code for an unreachable node.
func TestRemoteErrorIsNotNetworkFailure(t *testing.T) {
	full := &transport.RemoteError{Text: "membership: insert: no space left on device"}
	for _, err := range []error{app.RemoteError(full), app.RemoteError(unmet("a:1", full))} {
		if code := cli.Code(err); code != cli.ExitFailed {
			t.Errorf("a node with a full disk exits %d, want %d", code, cli.ExitFailed)
		}
	}
}
