package rollout_test

import (
	"context"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// This file holds the releases of a program that renames the field of a type which is a state, a
// request, a message and a reply. Its method adds a sale to a key's total, and sends it to an audit key.

type OldSale struct{ Price int }
type Sale struct{ Cents int }

var (
	oldRecord = entity.Method[OldSale, OldSale]{Kind: "sales", Name: "record"}
	record    = entity.Method[Sale, Sale]{Kind: "sales", Name: "record.v2", SharesIDs: "record"}
)

const auditPrefix = "audit/"

// A release is one version of the program.
type release struct {
	kind func(entity.Store) entitytest.Kind
	call func(ctx context.Context, node *membership.Cluster, key string, cents int) (total int, err error)
}

var releases = map[string]release{
	"original": {withStore(original), callOld},
	"prepare":  {withStore(prepared), callOld},
	"switch":   {withStore(switched), callNew},
	"clean up": {withStore(cleaned), callNew},
	"hasty":    {kind: withStore(hasty)},
	"repair":   {withStore(repaired), callNew},
}

func withStore[S any](build func() entity.Kind[S]) func(entity.Store) entitytest.Kind {
	return func(store entity.Store) entitytest.Kind {
		kind := build()
		kind.Store = store
		return kind
	}
}

func callOld(ctx context.Context, node *membership.Cluster, key string, cents int) (int, error) {
	total, err := oldRecord.Call(ctx, node, key, OldSale{Price: cents})
	return total.Price, err
}

func callNew(ctx context.Context, node *membership.Cluster, key string, cents int) (int, error) {
	total, err := record.Call(ctx, node, key, Sale{Cents: cents})
	return total.Cents, err
}

func handleOldRecord(_ context.Context, tx *entity.Tx[OldSale], sale OldSale) (OldSale, error) {
	tx.State.Price += sale.Price
	if sale.Price != 0 && !strings.HasPrefix(tx.Key(), auditPrefix) {
		oldRecord.Send(tx, auditPrefix+tx.Key(), sale)
	}
	return *tx.State, nil
}

func handleRecord(_ context.Context, tx *entity.Tx[Sale], sale Sale) (Sale, error) {
	tx.State.Cents += sale.Cents
	if sale.Cents != 0 && !strings.HasPrefix(tx.Key(), auditPrefix) {
		record.Send(tx, auditPrefix+tx.Key(), sale)
	}
	return *tx.State, nil
}

func original() entity.Kind[OldSale] {
	return entity.Kind[OldSale]{Name: "sales", Handlers: []entity.Handler[OldSale]{entity.Handle(oldRecord, handleOldRecord)}}
}

func prepared() entity.Kind[OldSale] {
	sales := original()
	sales.Upgrade = func(key string, decode func(any) error) (OldSale, error) {
		var next Sale
		err := decode(&next)
		return OldSale{Price: next.Cents}, err
	}
	sales.Handlers = append(sales.Handlers,
		entity.Handle(record, func(ctx context.Context, tx *entity.Tx[OldSale], sale Sale) (Sale, error) {
			total, err := handleOldRecord(ctx, tx, OldSale{Price: sale.Cents})
			return Sale{Cents: total.Price}, err
		}))
	return sales
}

func switched() entity.Kind[Sale] {
	sales := cleaned()
	sales.Upgrade = func(key string, decode func(any) error) (Sale, error) {
		var old OldSale
		err := decode(&old) // fails for any other shape, and that state is kept
		return Sale{Cents: old.Price}, err
	}
	sales.Handlers = append(sales.Handlers,
		entity.Handle(oldRecord, func(ctx context.Context, tx *entity.Tx[Sale], old OldSale) (OldSale, error) {
			total, err := handleRecord(ctx, tx, Sale{Cents: old.Price})
			return OldSale{Price: total.Cents}, err
		}))
	return sales
}

func cleaned() entity.Kind[Sale] {
	return entity.Kind[Sale]{Name: "sales", Handlers: []entity.Handler[Sale]{entity.Handle(record, handleRecord)}}
}

// hasty ignores the guide, and changes the request of the existing method.
func hasty() entity.Kind[Sale] {
	sales := switched()
	sales.Handlers[1] = entity.Handle(entity.Method[Sale, Sale](oldRecord), handleRecord)
	return sales
}

// repaired delivers the messages that hasty cannot decode.
func repaired() entity.Kind[Sale] {
	type either struct{ Price, Cents int }
	handler := entity.Handle(entity.Method[either, Sale]{Kind: "sales", Name: "record"},
		func(ctx context.Context, tx *entity.Tx[Sale], sale either) (Sale, error) {
			return handleRecord(ctx, tx, Sale{Cents: sale.Price + sale.Cents}) // only one is set
		})

	sales := hasty()
	sales.Handlers[1] = handler
	return sales
}
