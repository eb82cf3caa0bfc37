// Package service runs a node and its entities with one call, and shuts them down in the order
// that loses no request and no state.
//
// [Start] runs them inside your own server. The processes that share a database form a cluster:
//
//	app, err := service.Start(ctx, store, service.Config{Kinds: []service.Kind{
//		service.HostWithStore(carts, store),
//	}})
//	if err != nil {
//		return err
//	}
//	defer app.Close()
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
