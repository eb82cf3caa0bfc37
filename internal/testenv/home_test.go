package testenv_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

const reportVariable = "TESTENV_REPORT"

// A report describes the environment that a test sees.
type report struct {
	Config string
	Env    []string
}

// TestReport is the main function of the child process of [reportOf].
func TestReport(t *testing.T) {
	if path := os.Getenv(reportVariable); path != "" {
		text := testenv.Must(json.Marshal(report{testenv.Must(os.UserConfigDir()), os.Environ()}))
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// reportOf runs this test binary with further variables.
func reportOf(t *testing.T, variables ...string) (r report) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report")
	cmd := exec.Command(os.Args[0], "-test.run=^TestReport$")
	if emulator := os.Getenv("TESTENV_EMULATOR"); emulator != "" { // the kernel cannot run this binary
		cmd = exec.Command(emulator, cmd.Args...)
	}
	cmd.Env = slices.Concat(os.Environ(), variables, []string{reportVariable + "=" + path})
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := json.Unmarshal(testenv.Must(os.ReadFile(path)), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// shell returns the variables of a user's shell, which no test has isolated.
func shell(user testenv.Home, variables ...string) []string {
	return slices.Concat(user.Env(), []string{"TESTENV_ISOLATED=", "GOENV=", "GOPATH=", "GOCACHE="}, variables)
}

func TestMainHidesTheUsersSettings(t *testing.T) {
	user := testenv.NewHome(t)
	settings := []string{"CLUSTERLUCK_PORT=1", "RINGBENCH_SEED=1", "DATABASE_URL=x", "PGHOST=x", "MYSQL_DSN=x"}
	got := reportOf(t, append(shell(user, settings...), "OTHER_DATABASE_URL=x")...)
	if strings.HasPrefix(got.Config, user.Dir) {
		t.Errorf("the config directory is the user's: %s", got.Config)
	}
	if _, err := os.Stat(got.Config); err == nil {
		t.Errorf("%s remains after the tests", got.Config)
	}
	for _, setting := range settings {
		if slices.Contains(got.Env, setting) {
			t.Errorf("the tests see %s", setting)
		}
	}
	if !slices.Contains(got.Env, "OTHER_DATABASE_URL=x") {
		t.Error("an unrelated variable was removed")
	}
}

func TestMainKeepsTheSettingsOfGo(t *testing.T) {
	user := testenv.NewHome(t)
	file := filepath.Join(user.Config, "go", "env")
	if err := os.WriteFile(file, []byte("GOCACHE=/saved\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := reportOf(t, shell(user)...)
	for _, want := range []string{"GOENV=" + file, "GOPATH=" + filepath.Join(user.Dir, "go"), "GOCACHE="} {
		if !slices.Contains(got.Env, want) {
			t.Errorf("the environment lacks %s", want)
		}
	}
	if got := reportOf(t, shell(user, "GOPATH=/exported")...); !slices.Contains(got.Env, "GOPATH=/exported") {
		t.Error("the user's GOPATH was replaced")
	}
}

func TestChildKeepsTheEnvironmentOfItsTest(t *testing.T) {
	home := testenv.NewHome(t)
	got := reportOf(t, append(home.Env(), "CLUSTERLUCK_PORT=1")...)
	if got.Config != home.Config || !slices.Contains(got.Env, "CLUSTERLUCK_PORT=1") {
		t.Errorf("got the config directory %s, want %s and CLUSTERLUCK_PORT", got.Config, home.Config)
	}
}

func TestUseSelectsTheConfigDirectory(t *testing.T) {
	home := testenv.NewHome(t)
	home.Use(t)
	if got, err := os.UserConfigDir(); got != home.Config {
		t.Errorf("got %s, %v, want %s", got, err, home.Config)
	}
}
