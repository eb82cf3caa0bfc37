package system

import (
	"bytes"
	"slices"

	"github.com/clusterluck/clusterluck/bench/internal/system/orderpb"
)

// An Order is the request and the reply of the struct benchmark.
type Order struct {
	ID         uint64
	User, Item string
	Count      int
	Paid       bool
	Tags       []string
	Body       []byte
}

// A StructCaller is a client that can also send an [Order] with its usual codec.
type StructCaller interface {
	// CallStruct sends req to a handler that decodes it and returns it. It is safe
	// for concurrent use.
	CallStruct(req Order) (Order, error)
}

// NewOrder returns an order in which no field is zero.
func NewOrder(id uint64) Order {
	return Order{id, "user:4711", "sku-000123", 3, true, []string{"gift", "express"}, localBody()}
}

// Equal reports whether o and p have equal fields.
func (o *Order) Equal(p *Order) bool {
	return o.ID == p.ID && o.User == p.User && o.Item == p.Item && o.Count == p.Count && o.Paid == p.Paid &&
		slices.Equal(o.Tags, p.Tags) && bytes.Equal(o.Body, p.Body)
}

// toProto and fromProto convert without copying strings or slices, so a protobuf
// contender pays for one message per request, as its users do.
func toProto(o Order) *orderpb.Order {
	return &orderpb.Order{Id: o.ID, User: o.User, Item: o.Item, Count: int64(o.Count), Paid: o.Paid, Tags: o.Tags, Body: o.Body}
}

func fromProto(m *orderpb.Order) Order {
	return Order{m.GetId(), m.GetUser(), m.GetItem(), int(m.GetCount()), m.GetPaid(), m.GetTags(), m.GetBody()}
}
