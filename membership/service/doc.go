// Package service runs a node with its GenServers and entities in one call, and shuts them down
// in the order that loses no request and no state.
//
// # A worker of a pool
//
// [Run] starts a node, its servers and an HTTP server, and returns once ctx has ended and they
// have shut down. This worker serves the pool "greeters", where greeter is the init function of a
// [genserver.Server]:
//
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	config, err := service.FromEnv() // CLUSTERLUCK_MEET lists the seeds
//	if err != nil {
//		log.Fatal(err)
//	}
//	config.Servers = map[string]func(context.Context, *genserver.Server) error{Hello.Server: greeter}
//	config.OnReady = func(node *membership.Cluster) {
//		if err := node.Pool("greeters").Register(ctx); err != nil {
//			log.Fatal(err)
//		}
//	}
//	if err := service.Run(ctx, config); err != nil {
//		log.Fatal(err)
//	}
//
// Any node can then reach the worker that owns a key with [membership.Pool.Call]. Run drains the
// pools and stops the servers itself. Config.Handler adds your HTTP routes, and Config.Metrics
// adds metrics. The worker needs no database.
//
// # Entities in a database
//
// [Start] runs a node and its entities inside your own server. Each such process is an instance,
// which some names and log messages call a replica. The instances that share a database form a
// cluster. Here db is an *sql.DB, carts is an [entity.Kind], and add is one of its methods:
//
//	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
//		return pgstore.NewTx(ctx, db, pgstore.Config{}) // or sqlitestore.New, or mysqlstore.New
//	})
//	app, err := service.Start(ctx, store, service.Config{Kinds: []service.Kind{
//		service.HostWithStore(carts, store),
//	}})
//	if err != nil {
//		return err
//	}
//	defer app.Close() // after your server has stopped
//
//	mux.Handle("/cluster/", app) // the probes, the metrics and the live page
//	n, err := add.Call(ctx, app.Node(), "user:42", "tea")
//
// [Run] hosts entities too, also in a cluster without a database:
//
//	config, err := service.FromEnv()
//	if err != nil {
//		return err
//	}
//	config.Kinds = []service.Kind{service.Host(carts)}
//	config.Handler, config.Metrics = routes, observe.Handler
//	return service.Run(ctx, config)
//
// # Settings
//
// [FromEnv] reads the environment variables and secret files of "clusterluck serve". A program
// can instead fill a [Config] itself, or use the packages membership, entity and clusterhttp
// directly.
//
// The package adds no dependency to the membership module. Package observe provides the metrics.
package service
