package service

import (
	"fmt"
	"io"
	"os"

	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// FromEnv returns the Config that the environment describes. Each flag of "clusterluck serve"
// has a variable, such as CLUSTERLUCK_DATA_DIR for --data-dir, and Config.Node is the node that the
// command would start. CLUSTERLUCK_SHUTDOWN_DELAY and CLUSTERLUCK_DRAIN_TIMEOUT set the fields of
// those names; a delay of 0 disables it. FromEnv does not read the command's config file,
// and has no variable for --container, which selects the defaults of the command's image.
//
// [The table of settings] lists the variables, with their fields and defaults.
//
// The HTTP server has the defaults of [Config], not those of the command: its routes are below
// /cluster, it generates no token, and it does not move to a free port.
//
// CLUSTERLUCK_COOKIE_FILE names the file of the cookies, or CLUSTERLUCK_KEY holds the cookie itself.
// Without either, FromEnv uses the file in the user's config directory, and generates it if necessary.
// It also reads the token and TLS files.
//
// The node logs to standard error, where FromEnv also warns of each unknown variable that begins
// with CLUSTERLUCK_. The error names every invalid variable, and wraps membership.ErrConfig.
//
// [The table of settings]: https://github.com/clusterluck/clusterluck/blob/main/docs/reference/settings.md
func FromEnv() (Config, error) { return FromEnvWithStore(nil) }

// FromEnvWithStore is like [FromEnv], but sets Config.Store. Unless store is nil, it chooses no ID,
// address or cookie, and does not set Config.Reload. It rejects the variables that the store replaces:
// those of the ID, state directory, ring name, seeds, cookie, TLS and eviction.
func FromEnvWithStore(store *Store) (Config, error) {
	s := environment()
	s.store = store
	c := s.config()
	// The command may run in the same environment, as in a shell or a container.
	known := append(s.read, "color", "config", "context", "database", "database-file", "database-table", "output", "timeout")
	for _, warning := range nodeconf.UnknownVariables(os.Environ(), known) {
		c.Node.Logger.Warn(warning)
	}
	if err := s.err(); err != nil {
		return Config{}, fmt.Errorf("service: %w", err)
	}
	return c, nil
}

// FromFlags is like [FromEnv], for a program that has the flags of "clusterluck serve". Lookup
// returns the value of a flag such as "data-dir", or "" for its default; commas separate the
// values of "meet". The node logs to log. The error has a line for each invalid flag.
func FromFlags(lookup func(flag string) string, log io.Writer) (Config, error) {
	s := settings{lookup: lookup, name: func(flag string) string { return "--" + flag }, log: log}
	c := s.config()
	if err := s.err(); err != nil {
		return Config{}, err
	}
	return c, nil
}

func environment() *settings {
	lookup := func(flag string) string { return os.Getenv(nodeconf.EnvName(flag)) }
	return &settings{lookup: lookup, name: nodeconf.EnvName, log: os.Stderr}
}
