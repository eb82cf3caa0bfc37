package main

import (
	"encoding/json"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

func TestEventsPrintsJSONArray(t *testing.T) {
	var list []clusterhttp.Event
	out := wantSays(t, cli.ExitOK, append(to(node(t, "a")), "events", "-o", "json"))
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Errorf("%v in %s", err, out)
	}
}
