package main

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/command/trial"
)

func TestMetricsPassLint(t *testing.T) {
	page, err := trial.LivePage(t.Context(), node(t, "a"))
	if err != nil {
		t.Fatal(err)
	}
	reply, err := http.Get(strings.TrimSuffix(page, "ui") + "metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	if problems, err := promlint.New(bytes.NewReader(body)).Lint(); err != nil || len(problems) > 0 {
		t.Errorf("lint: %v, %v", problems, err)
	}
	for _, want := range []string{`clusterluck_members{status="alive"} 1`, "clusterluck_ready 1", "clusterluck_views_agree 1", "clusterluck_owned_ratio 1"} {
		if !bytes.Contains(body, []byte(want+"\n")) {
			t.Errorf("missing %s:\n%s", want, body)
		}
	}
}
