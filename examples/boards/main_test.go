package main

import (
	"os"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("BOARDS_MAIN") != "" {
		main()
		os.Exit(0)
	}
	testenv.Main(m)
}
