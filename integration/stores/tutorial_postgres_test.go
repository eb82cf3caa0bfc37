//go:build postgres && linux

package stores_test

import (
	"os/exec"
	"strings"
	"testing"
)

// The tutorials are tested in examples/pages. This test supplies the server that their last steps need.
func TestPostgresTutorial(t *testing.T) {
	const test = "TestTutorialPages/build-a-durable-service.md"
	cmd := exec.Command("go", "test", "-count=1", "-v", "-run", test, ".")
	cmd.Dir = "../../examples/pages"
	cmd.Env = append(cmd.Environ(), "TUTORIAL_DATABASE_URL="+newServer(t).url())
	out, err := cmd.CombinedOutput()
	complete := strings.Contains(string(out), "--- PASS: "+test) && !strings.Contains(string(out), "need PostgreSQL")
	if err != nil || !complete {
		t.Fatalf("the tutorial did not run to its end: %v\n%s", err, out)
	}
}

// This test supplies the server for the code of docs/entities/test-entities.md#test-with-a-real-database.
func TestPostgresGuides(t *testing.T) {
	const test = "TestNewAccountGetsAMail"
	cmd := exec.Command("go", "test", "-tags", "postgres", "-count=1", "-v", "-run", test, ".")
	cmd.Dir = "../../examples/pages"
	cmd.Env = append(cmd.Environ(), "TEST_DATABASE_URL="+newServer(t).url())
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+test) {
		t.Fatalf("the guide's test did not pass: %v\n%s", err, out)
	}
}

func TestPostgresSubscriptionsExample(t *testing.T) {
	cmd := exec.Command("go", "test", "-count=1", "-v", "-run", "TestRun", ".", "-database", newServer(t).url())
	cmd.Dir = "../../examples/subscriptions"
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: TestRun") {
		t.Fatalf("the example's test did not pass: %v\n%s", err, out)
	}
}
