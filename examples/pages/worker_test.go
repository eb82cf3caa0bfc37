package pages_test

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// Example_worker waits for a signal, so go test only compiles it. Its lines must therefore be lines that do run:
// the main function of the tutorial's program, with the settings of asMailWorker in place of its own.
func TestWorkerExampleIsCodeThatRuns(t *testing.T) {
	main := bodyOf(t, "../tutorials/visits/main.go", "main")
	before, _, _ := strings.Cut(main, "\tconfig.Servers = ")
	_, after, _ := strings.Cut(main, "\tif err := service.Run(")
	settings := strings.TrimSuffix(bodyOf(t, "example_pool_test.go", "asMailWorker"), "\treturn config\n")

	want := before + settings + "\tif err := service.Run(" + after
	if got := bodyOf(t, "example_pool_test.go", "Example_worker"); got != want {
		t.Errorf("the body of Example_worker is\n%swant\n%s", got, want)
	}
}

// bodyOf returns the lines between the braces of a function in a Go file.
func bodyOf(t *testing.T, file, name string) string {
	t.Helper()
	code := string(testenv.Must(os.ReadFile(file)))
	_, function, ok := strings.Cut(code, "\nfunc "+name+"(")
	if !ok {
		t.Fatalf("%s has no function %s", file, name)
	}
	function, _, _ = strings.Cut(function, "\n}\n")
	_, body, _ := strings.Cut(function, "{\n")
	return body + "\n"
}
