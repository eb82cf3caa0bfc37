package testenv

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// isolatedVariable is set in the environment of a test binary that [Main] has isolated.
const isolatedVariable = "TESTENV_ISOLATED"

// settingPattern matches the names of the variables that configure the project's programs and
// its database drivers. Windows ignores the case of a name.
var settingPattern = regexp.MustCompile(`(?i)^((CLUSTERLUCK_|RINGBENCH_|SERVICE_|MYSQL_|PG).*|DATABASE_URL)$`)

// Main runs the tests of a package, isolated from the user's settings, and exits. Call it from
// TestMain. The tests and their child processes get an empty [Home], and none of the variables
// that configure the project's programs. The go command keeps its caches and its settings.
//
// A test binary that an isolated test starts keeps the environment that the test gave it.
//
// Main also saves CPU time by setting GOGC to 400, unless the user has set it or runs benchmarks.
func Main(m *testing.M) {
	collectLess()
	if os.Getenv(isolatedVariable) != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "home")
	if err != nil {
		fmt.Fprintln(os.Stderr, "testenv:", err)
		os.Exit(1)
	}
	code := 1
	if err := isolate(dir); err != nil {
		fmt.Fprintln(os.Stderr, "testenv:", err)
	} else {
		code = m.Run()
	}
	_ = os.RemoveAll(dir) // a leftover does not change the verdict
	os.Exit(code)
}

// isolate removes the user's settings from the environment, and moves the home directory to dir.
func isolate(dir string) error {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if !settingPattern.MatchString(name) {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			return err
		}
	}
	home, err := makeHome(dir)
	if err != nil {
		return err
	}
	variables := append(toolVariables(), isolatedVariable+"=1")
	for _, entry := range append(variables, home.Env()...) {
		name, value, _ := strings.Cut(entry, "=")
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// toolVariables returns the variables that keep the files of the go command, and of the git that
// it runs, in place when the home directory moves. It omits those that the user has set.
func toolVariables() []string {
	defaults := make(map[string]string)
	if dir, err := os.UserConfigDir(); err == nil {
		defaults["GOENV"] = filepath.Join(dir, "go", "env")
	}
	if dir, err := os.UserCacheDir(); err == nil {
		defaults["GOCACHE"] = filepath.Join(dir, "go-build")
	}
	if dir, err := os.UserHomeDir(); err == nil {
		defaults["GOPATH"] = filepath.Join(dir, "go")
		for name, file := range map[string]string{"NETRC": ".netrc", "GIT_CONFIG_GLOBAL": ".gitconfig"} {
			if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
				defaults[name] = filepath.Join(dir, file)
			}
		}
	}

	// A variable would override the value that "go env -w" has saved.
	saved, _ := os.ReadFile(cmp.Or(os.Getenv("GOENV"), defaults["GOENV"])) // the file is optional
	for line := range strings.Lines(string(saved)) {
		if name, value, _ := strings.Cut(line, "="); strings.TrimSpace(value) != "" {
			delete(defaults, name)
		}
	}

	var variables []string
	for name, value := range defaults {
		if os.Getenv(name) == "" {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}

// A Home is a temporary home directory.
type Home struct {
	// Dir is the home directory.
	Dir string
	// Config is the result of [os.UserConfigDir] in this home. It is the same on every system.
	Config string
}

// NewHome returns a home without settings, which is removed when the test ends. It takes effect
// through [Home.Use] or [Home.Env].
func NewHome(t testing.TB) Home {
	t.Helper()
	home, err := makeHome(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return home
}

func makeHome(dir string) (Home, error) {
	// Only macOS fixes the place of the config directory, so the other systems follow it.
	home := Home{Dir: dir, Config: filepath.Join(dir, "Library", "Application Support")}

	// With telemetry, the go command starts a process that can write here after the test has ended.
	telemetry := filepath.Join(home.Config, "go", "telemetry")
	if err := os.MkdirAll(telemetry, 0o700); err != nil {
		return Home{}, err
	}
	return home, os.WriteFile(filepath.Join(telemetry, "mode"), []byte("off"), 0o600)
}

// Env returns the variables that select the home on every system, to append to the environment
// of a child process.
func (h Home) Env() []string {
	return []string{"HOME=" + h.Dir, "USERPROFILE=" + h.Dir, "XDG_CONFIG_HOME=" + h.Config, "AppData=" + h.Config}
}

// Use selects the home for this process and its children, until the test ends. Like
// [testing.T.Setenv], it cannot be used in a parallel test.
func (h Home) Use(t testing.TB) {
	t.Helper()
	for _, entry := range h.Env() {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}
