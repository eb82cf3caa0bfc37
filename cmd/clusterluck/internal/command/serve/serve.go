package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/observe"
	"github.com/clusterluck/clusterluck/transport"
)

// serveFlags holds the flags of serve, and the values that it needs in addition to a service.Config.
type serveFlags struct {
	all *pflag.FlagSet

	meet            []string
	dataDir, store  string
	http, tokenFile string
	logFormat       string
}

const serveLong = `serve runs a node until it is interrupted. By default it listens on 127.0.0.1:7022, uses
the host name as its ID, and generates a cookie in the user's config directory, where the
other commands find it.

--container, which the image passes, changes four defaults, to --host 0.0.0.0,
--http 0.0.0.0:7080, --data-dir /data and --cookie-file /run/secrets/cookie. Flags, variables
and the config file override them.

A cookie file holds one cookie per line: the node dials with the first and accepts all.
Lines that start with # are comments. SIGHUP reloads the cookie file and the TLS files.
SIGTERM and Ctrl-C shut the node down gracefully: it keeps its place in the ring, and
resumes from its --data-dir. With --leave-on-exit it leaves the ring instead, and rejoins
through --meet if it starts again.

--store runs a replicated store, which needs --data-dir. Give all members the same name, and create
the store once with clusterluck store create.

--http serves the live page at /ui, and /healthz, /readyz, /metrics and /api/v1. On an
address other than loopback, all routes except /healthz and /readyz require a token.
Behind a reverse proxy, set --http-token-file.`

// NewServeCommand returns the command serve.
func NewServeCommand(e *app.Env) *cobra.Command {
	s := new(serveFlags)
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "run a node",
		Long:  serveLong,
		Example: `  clusterluck serve
  clusterluck serve --id b --port 7023 --meet 127.0.0.1:7022
  clusterluck serve --host 10.0.0.7:7022 --data-dir /var/lib/clusterluck --meet dns+srv:db.example
  clusterluck serve --store kv --data-dir /var/lib/clusterluck`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return serve(cmd.Context(), e, s) },
	}
	s.register(cmd.Flags())
	return cmd
}

// register defines the flags. Package service interprets them, after package settings has applied --container.
func (s *serveFlags) register(f *pflag.FlagSet) {
	s.all = f
	f.Bool("container", false, "use the defaults of a container: listen on all addresses, with the state in /data and the cookie in /run/secrets/cookie")
	f.String("id", "", "node ID, unique in its cluster (default --instance, or the host name)")
	f.String("host", "", "`host[:port]` to listen on; a subnet, such as 10.0.9.0/24, selects this machine's address in it (default --hostname and --port)")
	f.String("advertise", "", "`host[:port]` that other nodes dial; the host may be a subnet, as in --host (default --host and --port; for a wildcard host, the address of the default route)")
	f.String("ring", "", "ring name (default the ring name of the first node it meets, or \"ring\")")
	f.String("layout", "v1", "key placement of a new cluster: v1, or clusterluck to match the JavaScript library; see configure")
	replicas := f.Int("replicas", 2, "replication factor of a new cluster, which the tools display; calls use KeyCall.Copies instead")
	weight := f.Int("default-weight", membership.DefaultWeight, "default weight of a new cluster, for the nodes that are not given one")
	f.Int("pfactor", *replicas, "alias of --replicas")
	f.Int("rfactor", *weight, "alias of --default-weight")
	f.Int("weight", 0, "weight of this node (default the cluster's default weight)")
	f.StringSliceVar(&s.meet, "meet", nil, "seed `members` to join: [ID@]host:port, a DNS name with a port, or dns+srv:NAME")
	f.Int("min-members", 0, "number of live members, including this node, below which it is not ready (default no minimum)")
	f.StringVar(&s.dataDir, "data-dir", "", "`directory` that stores the node's state across restarts")
	f.StringVar(&s.store, "store", "", "`name` of a replicated store to run, with its data in --data-dir")
	f.String("zone", "", "failure domain of this node, such as a rack")
	f.Duration("evict-after", 0, "time after which members that are down or stopped are removed (default never)")
	f.String("evict-side", "", "`side` of a partition that may evict: majority, quorum, oldest or any (default majority, or quorum with --evict-quorum)")
	f.Int("evict-quorum", 0, "number of live members that may evict the others, instead of a majority")
	f.Duration("forget-after", 0, "time after which the ring forgets nodes that left or were evicted, if all members set it (default never)")
	f.Bool("readmit", false, "rejoin automatically after this node has been evicted")
	f.Bool("leave-on-exit", false, "leave the ring on shutdown, so that this node's keys move to other members")
	f.Bool("no-relay", false, "use only direct connections, and do not relay for other members")
	f.StringVar(&s.http, "http", "127.0.0.1:7080", "`address` of the live page, health checks and metrics; \"off\" disables them")
	f.StringVar(&s.tokenFile, "http-token-file", "", "`file` containing the token for --http (default: a new token at each start)")
	f.StringVar(&s.logFormat, "log-format", "text", "log format: text or json")
}

// stopTimeout limits the HTTP responses that are in flight when the node has closed.
const stopTimeout = time.Second

// serve runs a node until ctx ends.
func serve(ctx context.Context, e *app.Env, s *serveFlags) error {
	c, err := s.config(e)
	if err != nil {
		return err
	}
	if err := s.checkStore(); err != nil {
		return err
	}
	web, err := listen(e, s)
	if err != nil {
		return err
	}
	defer web.close()

	// A large store takes longer to open than a liveness probe waits.
	stopProbes := web.answerProbes()
	servers, closeStore, err := s.openStore(ctx, c.Node.Logger)
	stopProbes()
	if errors.Is(err, context.Canceled) {
		return nil // as for any other interrupted node
	}
	if err != nil {
		return err
	}
	defer closeStore()

	// Only now, or a second node on the same directory would replace the token of the first.
	if err := web.setToken(e, s, c.Token); err != nil {
		return err
	}
	note := e.Note
	if s.logFormat == "json" { // then every line must be JSON
		note = func(format string, args ...any) { c.Node.Logger.Info(fmt.Sprintf(format, args...)) }
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	started := false
	err = service.Run(running, service.Config{
		Node: c.Node, Leave: c.Leave, Servers: servers, Reload: onHangup(e, c.Reload, stop),
		HTTP: "off", Listener: web.listener, Token: web.token, Prefix: "/", Metrics: observe.Handler,
		ShutdownDelay: -1, StopTimeout: stopTimeout,
		OnListen: func(node *membership.Cluster, page string) {
			started = true
			unlessBlocked(func() {
				note("node %q listens at %s", node.ID(), node.Addr())
				web.announce(note, page)
			})
			go s.expect(running, node, c.Node.Logger)
		},
	})
	err = errors.Unwrap(err) // without the name of package service
	switch {
	case !started:
		return explain(c.Node, err)
	case errors.Is(err, transport.ErrClosed):
		return cli.Errorf(cli.ExitFailed, "the node stopped unexpectedly: see its log for the reason")
	case err != nil && ctx.Err() != nil:
		// After a signal, the command itself prints only that it was interrupted.
		unlessBlocked(func() { note("the stop has failed: %v", err) })
	}
	return err
}

// unlessBlocked calls write, but waits for it only briefly. A full pipe must not keep the node from serving or stopping.
func unlessBlocked(write func()) {
	written := make(chan struct{})
	go func() {
		defer close(written)
		write()
	}()
	select {
	case <-written:
	case <-time.After(time.Second):
	}
}

// onHangup returns the handler of SIGHUP. It calls reload, and also calls stop if
// the cause of the signal is that the terminal has closed.
func onHangup(e *app.Env, reload func(context.Context, *membership.Cluster), stop func()) func(context.Context, *membership.Cluster) {
	attached := cli.IsTerminal(e.Stdin) && !signal.Ignored(syscall.SIGHUP) // nohup ignores it
	return func(ctx context.Context, c *membership.Cluster) {
		reload(ctx, c)
		// A shell may send the signal before its terminal is gone.
		time.AfterFunc(time.Second, func() {
			if attached && !cli.IsTerminal(e.Stdin) {
				stop()
			}
		})
	}
}

// explain adds advice to the error of a node that did not start.
func explain(c membership.Config, err error) error {
	var address *net.OpError
	switch {
	case cli.IsAddrInUse(err):
		return cli.Usagef("%s is in use, perhaps by another node: choose a different --port", c.Addr)
	case errors.As(err, &address):
		return cli.Usagef("%w: set --host to an address of this machine, or to its subnet", err)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EROFS):
		return cli.Usagef("--data-dir: %w", err)
	case errors.Is(err, membership.ErrConfig), errors.Is(err, transport.ErrConfig):
		return app.ExplainCookie(cli.Usagef("%w", err))
	}
	return err
}
