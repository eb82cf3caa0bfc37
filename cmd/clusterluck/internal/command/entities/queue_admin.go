package entities

import (
	"context"
	"errors"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A queueAdmin is an [entity.Admin] or an [entity.StoreAdmin].
type queueAdmin interface {
	Pending(ctx context.Context, kind string, limit int) ([]entity.Pending, error)
	Delayed(ctx context.Context, kind string, limit int) ([]entity.Pending, error)
	Retry(ctx context.Context, kind, id string) (bool, error)
	RetryAll(ctx context.Context, kind string) (int, error)
	Drop(ctx context.Context, kind, id string) (bool, error)
	DropMessages(ctx context.Context, kind, key string) (int, error)
	Pause(ctx context.Context, kind string) error
	Resume(ctx context.Context, kind string) error
}

// An asker is askEntities or askPatiently.
type asker func(context.Context, *app.Env, func(context.Context, entity.Admin) error) error

// askQueue calls f through ask, or with the store of the command's database if no replica can be reached.
func askQueue(ctx context.Context, e *app.Env, ask asker, f func(context.Context, queueAdmin) error) error {
	throughHosts := func() error {
		return ask(ctx, e, func(ctx context.Context, a entity.Admin) error { return f(ctx, a) })
	}
	return e.OrInStore(ctx, throughHosts, func(ctx context.Context, db *database.DB) error {
		err := f(ctx, entity.StoreAdmin{Store: db.Store})
		if errors.Is(err, entity.ErrNoHost) { // the usual advice needs a host
			return cli.Errorf(cli.ExitNotFound, "%w", err)
		}
		return entityError(err)
	})
}
