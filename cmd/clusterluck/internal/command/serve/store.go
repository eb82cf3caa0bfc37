package serve

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/denied"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// servers is the type of service.Config.Servers.
type servers = map[string]func(context.Context, *genserver.Server) error

// checkStore checks the flags that --store needs, if that is set.
func (s *serveFlags) checkStore() error {
	if s.store == "" && !s.all.Changed("store") {
		return nil
	}
	if err := checkStoreName(s.store); err != nil {
		return err
	}
	if s.dataDir == "" {
		return cli.Usagef("--store needs --data-dir, or the node would lose its keys when it stops")
	}
	return nil
}

// openStore returns the server of --store, if that is set, and the function that closes its storage once the
// node has stopped.
func (s *serveFlags) openStore(ctx context.Context, log *slog.Logger) (_ servers, closeStorage func(), _ error) {
	if s.store == "" {
		return nil, func() {}, nil
	}
	storage, err := boltstore.OpenContext(ctx, s.dataDir, log)
	if err != nil {
		return nil, nil, cli.Usagef("--data-dir: %w", denied.Explain(s.dataDir, err))
	}
	closeStorage = func() { _ = storage.Close() } // every commit is already durable
	return servers{s.store: replicated.New(storage).Init}, closeStorage, nil
}

// checkStoreName refuses the names that no server can have, and those that look like a list of stores.
func checkStoreName(name string) error {
	const maxLen = 255
	wellFormed := name != "" && len(name) <= maxLen && utf8.ValidString(name) && !strings.HasPrefix(name, "$") &&
		!strings.ContainsAny(name, "@,") && !strings.ContainsFunc(name, unicode.IsSpace)
	switch {
	case !wellFormed:
		return cli.Usagef("--store %q: want one name, without spaces, commas, @ or a leading $", name)
	case slices.Contains([]string{membership.EndpointName, "gossip"}, name):
		return cli.Usagef("--store %q: the node has a server of that name: choose another", name)
	}
	return nil
}
