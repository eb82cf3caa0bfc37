package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

func TestPagesPlotShowsTheRecordedData(t *testing.T) {
	data, err := os.ReadFile("../../../docs/benchmarks/data/overload.csv")
	if err != nil {
		t.Fatal(err)
	}
	published, err := os.ReadFile("../../../docs/goodput.svg")
	if err != nil {
		t.Fatal(err)
	}

	got, err := plot(data)
	if err != nil {
		t.Fatal(err)
	}
	// Git may have changed the line endings.
	space := regexp.MustCompile(`\s+`)
	if !bytes.Equal(space.ReplaceAll(got, nil), space.ReplaceAll(published, nil)) {
		t.Error("docs/goodput.svg is out of date; the comment of this command shows how to regenerate it")
	}
}

func TestMissingPointIsNamed(t *testing.T) {
	_, err := plot([]byte("benchmark,contender,median\n"))
	if err == nil || !strings.Contains(err.Error(), "clusterluck at 0.8x") {
		t.Errorf("got error %v, want one that names the first point", err)
	}
}
