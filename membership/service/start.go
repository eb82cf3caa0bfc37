package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/clusterluck/clusterluck/membership"
)

// An App is a running instance. [Start] returns one. It is safe for concurrent use.
type App struct {
	service *service
	stop    context.CancelCauseFunc
	stopped chan struct{}
	err     error // set before stopped is closed
}

// Start starts c.Kinds inside a program that has its own server, and returns once they serve. The
// processes that share the store form one cluster; see Config.Store. Start waits while the store is
// unavailable, and ctx limits only that wait. Call [App.Close] after your server has stopped.
//
// Start catches no signal, and starts no HTTP server unless c.HTTP or c.Listener is set. The error wraps
// [membership.ErrConfig] if c is invalid, if a kind has no store, or if [MaxReplicas] are running.
// After an error, nothing is left running.
func Start(ctx context.Context, store *Store, c Config) (*App, error) {
	c.HTTP = cmp.Or(c.HTTP, "off")
	if err := c.validateStart(store); err != nil {
		return nil, fmt.Errorf("service: %w: %w", err, membership.ErrConfig)
	}
	c.Store = store

	// The service outlives ctx, and runs until Close.
	life, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	a := &App{service: newService(c), stop: stop, stopped: make(chan struct{})}
	a.service.embedded = true
	go func() {
		defer close(a.stopped)
		if err := a.service.run(life); err != nil {
			a.err = fmt.Errorf("service: %w", err)
		}
	}()

	select {
	case <-a.service.ready:
		return a, nil
	case <-a.stopped:
		return nil, a.Close() // returns the error of the start
	case <-ctx.Done():
	}

	// ctx has ended first. If the start was waiting for the store, that is the cause to report.
	err := fmt.Errorf("service: start: %w", context.Cause(ctx))
	if cause := a.service.storeErr.Load(); cause != nil {
		err = fmt.Errorf("%w: %w", err, *cause)
	}
	return nil, errors.Join(err, a.Close())
}

func (c Config) validateStart(store *Store) error {
	switch {
	case store == nil:
		return errors.New("the store is nil")
	case c.Store != nil && c.Store != store:
		return errors.New("the argument differs from Config.Store")
	case c.Reload != nil:
		return errors.New("only Run supports Reload; use FromEnvWithStore rather than FromEnv")
	case c.Handler != nil && c.HTTP == "off" && c.Listener == nil:
		return errors.New("a Handler needs HTTP or Listener")
	}
	return nil
}

// Node returns the node through which the program calls its entities.
func (a *App) Node() *membership.Cluster { return a.service.node }

// ServeHTTP serves the probes, the live page and the metrics. Mount it at Config.Prefix:
//
//	mux.Handle("/cluster/", app)
//
// The page and the metrics are closed unless Config.Token is set. If a host or the node stops by
// itself, or an operator removes the instance, the App logs that and shuts down. Both probes then fail.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-a.stopped:
		http.Error(w, "the entity hosts have stopped", http.StatusServiceUnavailable)
		return
	default:
	}
	// The program's server may listen on any address, even if that of Config.HTTP is on loopback.
	if a.service.Token == "" && a.service.web.private(r.URL.Path) {
		refuseClosed(w)
		return
	}
	a.service.web.ServeHTTP(w, r)
}

// Close lets the running handlers finish, hands the keys to the other instances, and leaves the
// cluster, by the steps and with the errors of [Run]. Close the database only afterward. Further
// calls return the same error.
func (a *App) Close() error {
	a.stop(nil)
	<-a.stopped
	return a.err
}
