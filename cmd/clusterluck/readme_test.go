package main

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

var updatePicture = flag.Bool("update-picture", false, "rewrite docs/ring.svg")

// The manual's picture must match the output of "ring --svg" for three members
// with weights in the ratio 1:1:2.
func TestReadmeHasThePictureOfARing(t *testing.T) {
	nodes := formRing(t, "ams-1", "ams-2", "fra-1")
	heavy := membership.Node{ID: "fra-1", Addr: nodes[2].Addr(), Weight: 6}
	if err := nodes[2].Update(t.Context(), heavy); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join("..", "..", "docs", "ring.svg")
	drawn := wantSays(t, cli.ExitOK, append(to(nodes[2]), "ring", "--svg", "-"))
	if *updatePicture {
		if err := os.WriteFile(file, []byte(drawn), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != drawn {
		t.Errorf("%s is out of date (%v); to regenerate it, run scripts/pictures.sh", file, err)
	}
}
