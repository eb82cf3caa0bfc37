package main

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestMain(m *testing.M) {
	cobra.MousetrapHelpText = "" // otherwise every command lists all processes on Windows
	testenv.Main(m)
}
