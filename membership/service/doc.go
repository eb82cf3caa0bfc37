// Package service runs a node and its entities with one call, and shuts them down in the order
// that loses no request and no state.
//
// Most programs need only [Start], which runs them inside your own server. The processes that
// share a database form a cluster. Here db is an *sql.DB, carts is an [entity.Kind], and add is
// one of its methods:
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
// [Run] also runs the HTTP server, and can form a cluster without a database:
//
//	config, err := service.FromEnv()
//	if err != nil {
//		return err
//	}
//	config.Kinds = []service.Kind{service.Host(carts)}
//	config.Handler, config.Metrics = routes, observe.Handler
//	return service.Run(ctx, config)
//
// [FromEnv] reads the environment variables and secret files of "clusterluck serve". A program
// can instead fill a [Config] itself, or use the packages membership, entity and clusterhttp
// directly.
//
// The package adds no dependency to the membership module. Package observe provides the metrics.
package service
