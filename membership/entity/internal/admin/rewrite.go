package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The steps of a rewrite. Its client keeps the progress, so a host keeps none.
const (
	SchemaEvent  = "schema"  // replies with the Schema of all hosts
	ListEvent    = "list"    // replies with a page of a store's keys; any Key selects the host that reads it
	RewriteEvent = "rewrite" // rewrites the keys of States; SetResult.Written reports a state that needed Upgrade
)

// ErrSchema reports that hosts differ in their [Schema], or that it has changed during a rewrite.
var ErrSchema = genserver.NewError("entity-schema", "a rollout changes the state's type, the alarms, Store or Document; finish it, and start the rewrite again")

// A Schema describes the form in which a host saves its states.
type Schema struct {
	State     uint64 `cbor:"1,keyasint,omitempty"` // a hash of the state's type
	Stored    bool   `cbor:"2,keyasint,omitempty"`
	Documents bool   `cbor:"3,keyasint,omitempty"`
	Alarms    int    `cbor:"4,keyasint,omitempty"` // their number

	// CountsAlarms reports that Alarms is valid. Every host sets it. The tokens of store format 1 lack both.
	CountsAlarms bool `cbor:"5,keyasint,omitempty"`
}

// Matches reports whether two schemas are equal in all that both describe.
func (s Schema) Matches(other Schema) bool {
	if !s.CountsAlarms || !other.CountsAlarms {
		s.Alarms = other.Alarms
		s.CountsAlarms = other.CountsAlarms
	}
	return s == other
}

// A Position is a point in a rewrite's walk over a store: first the states, and then the documents, which
// may have outlived theirs.
type Position struct {
	Documents bool   `cbor:"1,keyasint,omitempty"`
	Cursor    []byte `cbor:"2,keyasint,omitempty"` // of the store; empty at both ends of a table
}

// A Lister returns the keys at a position, and the next cursor.
type Lister func(ctx context.Context, at Position, limit int) (keys []NewState, next string, err error)

// toEachSchema returns the schema that all ready hosts share. It waits for a host that is starting or stopping.
func (g *Gateway) toEachSchema(ctx context.Context, _ string, q Request) (Reply, error) {
	router := g.router(q.Kind)
	var backoff flow.Backoff
	for {
		p := router.Placement()
		schema, again, err := g.sharedSchema(ctx, p, q)
		if !again || !backoff.Wait(ctx, flow.PollMax, p.Outdated) {
			return Reply{Schema: schema}, err
		}
	}
}

// sharedSchema returns the schema that all hosts of a kind have. The result again reports that the error may be
// temporary, so that the caller should try again.
func (g *Gateway) sharedSchema(ctx context.Context, p *route.Placement, q Request) (shared Schema, again bool, _ error) {
	if err := g.checkOwners(p, q.Kind); err != nil {
		return Schema{}, false, err
	}

	// A replica is a process that has registered in the store. checkReplicas looks at the kind's replicas that are not
	// live members, and fails if the given function selects one. A replica that is alive but unreachable may run another
	// release, which no request can check. A dead replica is ignored, because it must not interrupt a long rewrite.
	unreachable := func(r membership.Replica) bool { return r.Unreachable }
	if err := g.checkReplicas(q.Kind, unreachable); err != nil {
		return Schema{}, false, err
	}

	// A new replica may run another release too. The caller waits until that replica joins, proves unreachable, or
	// expires. A replica has never been a member if the cluster has recorded no operation for it.
	neverMember := func(r membership.Replica) bool { return len(g.cluster.Why(r.ID).Operations) == 0 }
	if g.checkReplicas(q.Kind, neverMember) != nil {
		return Schema{}, true, fmt.Errorf("%w: a replica of the kind has not joined the ring", transport.ErrTimeout)
	}

	var previousHost string
	for _, id := range slices.Sorted(maps.Keys(p.Hosts)) { // sorted, so that an error names the same hosts each time
		r, err := Client{g.cluster.Kernel(), id}.Do(ctx, SchemaEvent, q)
		const atMostOnce = false // the request only reads, so it may be repeated
		if again, err := classify(id, r, err, atMostOnce); err != nil {
			return Schema{}, again, err
		}
		// A host with the earlier schema could write a key in the old form after the rewrite has passed it.
		if previousHost != "" && r.Schema != shared {
			return Schema{}, false, fmt.Errorf("hosts %s and %s differ: %w", previousHost, id, ErrSchema)
		}
		shared, previousHost = r.Schema, id
	}
	return shared, false, nil
}

func (h *Host) handleSchema(context.Context, Request) (Reply, error) {
	return Reply{Schema: h.Program.Schema()}, nil
}

func (h *Host) handleList(ctx context.Context, q Request) (Reply, error) {
	if err := AwaitRollout(ctx, h.Routes.Router(h.Kind)); err != nil {
		return Reply{}, err
	}
	keys, next, err := h.List(ctx, q.Position, q.Limit)
	return Reply{Listed: keys, NextCursor: []byte(next)}, err
}

func (h *Host) handleRewrite(ctx context.Context, q Request) (Reply, error) {
	hasDocuments := h.Program.Schema().Documents
	results := forStates(q.States, func(s NewState) (bool, error) {
		return h.rewrite(ctx, string(s.Key), hasDocuments, q)
	})
	return Reply{Results: results}, nil
}

// rewrite saves a key again if its state, its alarms or its document needs that.
func (h *Host) rewrite(ctx context.Context, key string, hasDocuments bool, q Request) (upgraded bool, err error) {
	r, _, err := h.read(ctx, key)
	if err != nil {
		return false, err
	}
	state := r.State
	if q.Position.Documents && len(state) > 0 { // the walk over the states has covered it
		return false, nil
	}
	outdated, err := h.Program.NeedsUpgrade(key, state)
	if err != nil || !outdated && !hasDocuments && h.alarmsCurrent(key, r) {
		return false, err
	}
	// A call takes its turn among the key's handlers, whereas holding the key would kill a slow one.
	_, err = h.Routes.Rewrite(h.Kind).Invoke(ctx, key, protocol.Invocation{Request: q.Body}, route.Idempotent)
	return outdated && err == nil, err
}

// alarmsCurrent reports whether a key certainly has the alarms that the program derives, and no others.
func (h *Host) alarmsCurrent(key string, r store.Record) bool {
	if h.Pause == nil { // a kind without handlers
		return true
	}
	if !h.Commits.Durable() {
		meta, dormant := h.Table.DormantMeta(key)
		if !dormant { // only the entity has its metadata
			return false
		}
		r.Meta = []byte(meta)
	}
	meta, metaErr := dedup.ParseMeta(r.Meta)
	declared, stateErr := h.Program.CheckState(key, r.State)
	want := meta.Alarms.With(declared).First(len(declared))
	_, row := want.Next(meta.Alarm)
	return metaErr == nil && stateErr == nil && slices.Equal(want, meta.Alarms) && row == meta.Alarm
}
