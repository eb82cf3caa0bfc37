package entities

import (
	"context"
	"errors"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// A storeAdmin is an [entity.Admin] or an [entity.StoreAdmin]. Its requests need no handler.
type storeAdmin interface {
	Get(ctx context.Context, kind, key string) (entity.Snapshot, error)
	Erase(ctx context.Context, kind, key string) (bool, error)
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

// withoutHost lists the errors of a request that has reached no host of its kind, and so has had no effect.
var withoutHost = []error{entity.ErrNoHost, membership.ErrOut}

// withoutAnswer adds those of a request that has missed a host, and may have had an effect.
var withoutAnswer = slices.Concat(withoutHost, []error{entity.ErrIncomplete, transport.ErrTimeout})

// askStore calls f through ask, or with the store of the command's database if no host of the kind is in reach.
func askStore(ctx context.Context, e *app.Env, ask asker, f func(context.Context, storeAdmin) error) error {
	return askStoreAfter(ctx, e, ask, withoutHost, f)
}

// askStoreRepeatably is like askStore for an f that can be repeated. The store then also answers if only
// some hosts do.
func askStoreRepeatably(ctx context.Context, e *app.Env, f func(context.Context, storeAdmin) error) error {
	return askStoreAfter(ctx, e, askEntities, withoutAnswer, f)
}

func askStoreAfter(ctx context.Context, e *app.Env, ask asker, unanswered []error, f func(context.Context, storeAdmin) error) error {
	throughHosts := func() error {
		err := ask(ctx, e, func(ctx context.Context, a entity.Admin) error { return f(ctx, a) })
		if needed, ok := errors.AsType[*hostNeededError](err); ok { // these requests need none
			return needed.cause
		}
		return err
	}
	direct := func(ctx context.Context, db *database.DB) error {
		err := f(ctx, entity.StoreAdmin{Store: db.Store})
		if errors.Is(err, entity.ErrNoHost) { // the error already says what the store lacks
			return cli.Errorf(cli.ExitNotFound, "%w", err)
		}
		return entityError(err)
	}
	return e.OrInStore(ctx, throughHosts, direct, unanswered...)
}
