// Package service runs a node, its entities and an HTTP server with one call, and shuts them
// down in the order that loses no request and no state.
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
// directly: this package calls only their exported functions.
//
// The package adds no dependency to the membership module. Package observe provides the metrics.
package service
