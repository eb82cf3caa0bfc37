package entity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// MaxKeyLen is the maximum length of a key in bytes.
	MaxKeyLen = 512

	// MaxStateSize is the maximum size of an encoded state: 1 MiB less 1 KiB, so that a
	// state and its key fit in the smallest message that a cluster can be limited to.
	MaxStateSize = membership.MinBodyMax - 1<<10

	maxKindLen = 64
)

// A Kind describes a family of entities whose state has type S. Name is required, and
// so is Handlers or Init. Limits apply per host. All hosts of a kind use the same mode, except during a
// rollout that adds a Store.
type Kind[S any] struct {
	// Name identifies the kind in the cluster, in metrics and in the Store. It consists
	// of 1 to 64 ASCII letters, digits, ".", "_" and "-".
	Name string

	// Handlers lists the kind's methods, views and alarms. In store mode they need a
	// [TxStore].
	Handlers []Handler[S]

	// Upgrade converts a state that does not fit S: it cannot be decoded, or has a nonzero
	// field that S lacks, at any depth. The function decode stores the state in a pointer to
	// an earlier type, and fails unless it fits that. The next update saves the result.
	// Upgrade must depend only on its arguments, and may run concurrently for different keys.
	//
	// If Upgrade fails, calls fail with [ErrBadState] and the state is kept, so return the
	// error of decode: the state may be that of a newer program. To repair a key, return a new
	// state for that key only. The default refuses every state that does not fit if the kind
	// has Handlers, and otherwise drops the unknown fields. The encoding has no types, so a
	// pointer to zero, or a map whose values are all zero, counts as a zero field.
	Upgrade func(key string, decode func(old any) error) (S, error)

	// Init registers event handlers and timers that belong to one activation. It runs at
	// each activation, so again after the entity was dormant or has moved. If Init fails,
	// the waiting calls fail with [ErrActivation] and the state is kept.
	Init func(ctx context.Context, e *Entity[S]) error

	// Idle is the time without a call after which an entity's server stops, up to a
	// quarter later. Timers do not count as calls. The default is 2 minutes.
	Idle time.Duration

	// Expire is the time without a call after which a state is dropped from memory, up
	// to a quarter later. It never deletes from a Store, nor a state with an alarm.
	// The default, 0, means never.
	Expire time.Duration

	// MaxActive limits the number of running servers, not counting pinned keys. At the
	// limit, the least recently used server stops. A call from a handler of the same kind
	// does not wait for that, and so may exceed the limit. The default is 10,000.
	MaxActive int

	// MaxKeys is the number of states in memory mode at which new keys are refused with
	// [ErrTooManyKeys]. States that arrive from other hosts are never refused. The
	// default is 1,000,000.
	MaxKeys int

	// MaxState limits the size of an encoded state in bytes; see [ErrStateTooLarge]. The
	// default, and the largest valid value, is [MaxStateSize].
	MaxState int

	// MaxQueue limits the calls that are queued for one entity, and the calls that wait
	// on a host for their entities to start, or to arrive. One key gets at most half of the
	// latter. Further calls fail with transport.ErrOverload. It also limits the replies
	// that wait for a commit and the watches of one entity, and the undelivered messages that calls
	// have sent from a host in memory mode. The default is 16,384.
	MaxQueue int

	// Pinned lists keys that their owner keeps active without any call, and that never
	// expire. A pinned key with an alarm or a timer is a singleton. The default is none.
	Pinned []string

	// Merge combines two states of one key in memory mode, as exist after a partition.
	// It must tolerate seeing a state twice, and may run concurrently for different keys.
	// If it panics or its result cannot be saved, the arrived state is discarded. The
	// default keeps here, the state at the key's owner, unless that was created on a
	// standalone node and the other was not. It counts the other state as discarded.
	Merge func(here *S, arrived S)

	// Store, if not nil, selects store mode. The default is memory mode.
	Store Store

	// DormantAfterCall stops an entity's server after every call. Use it in tests to find
	// state that does not survive a move, such as unexported fields and variables of Init.
	// It also fails a read-only handler that changes the state. The default is false.
	DormantAfterCall bool

	// FailoverDelay is how long, in memory mode, the keys of a member that was declared down
	// wait for it before they start empty elsewhere. A shorter pause or partition then loses
	// no update. The delay ends early if the member refuses connections, as after a crash of
	// its process, or if it restarts or is removed. A negative value disables the delay, which
	// suits caches and rate limits. The default is 15 seconds for a kind with Handlers, and
	// otherwise no delay.
	FailoverDelay time.Duration

	// HangTimeout is how long a handler, a timer function or Init may run while no caller
	// waits for it, up to a quarter longer. The entity is then killed: its context is canceled,
	// its update is rolled back, and the next call starts it again. A negative value disables
	// the limit. The default is 1 minute, and 30 minutes for the Init and timers of a pinned key.
	HangTimeout time.Duration
}

// options holds the settings of a Kind that do not depend on S, with defaults applied.
type options struct {
	name                                   string
	failoverDelay, hangTimeout             time.Duration
	idle, expire                           time.Duration
	maxActive, maxKeys, maxState, maxQueue int
	pinned                                 map[string]bool
	store                                  Store
	tx                                     TxStore // the store of a kind with handlers
	dormantAfterCall, hasInit              bool
	prefixes                               map[string]string // of the events of methods and views, by name
	needsRequest                           map[string]bool   // by name; see Handler
}

func (k Kind[S]) options() (options, error) {
	o := options{
		name: k.Name, idle: cmp.Or(k.Idle, 2*time.Minute), expire: k.Expire,
		maxActive: cmp.Or(k.MaxActive, 10_000), maxKeys: cmp.Or(k.MaxKeys, 1_000_000),
		maxState: cmp.Or(k.MaxState, MaxStateSize), maxQueue: cmp.Or(k.MaxQueue, 16_384),
		pinned: make(map[string]bool), store: k.Store, dormantAfterCall: k.DormantAfterCall,
		failoverDelay: k.FailoverDelay, hangTimeout: k.HangTimeout, hasInit: k.Init != nil, prefixes: make(map[string]string),
		needsRequest: make(map[string]bool),
	}
	for _, h := range k.Handlers {
		if h.when == nil {
			o.prefixes[h.name], o.needsRequest[h.name] = h.prefix, h.needsRequest
		}
	}
	if len(k.Handlers) > 0 {
		o.tx, _ = k.Store.(TxStore)
		o.failoverDelay = cmp.Or(k.FailoverDelay, 15*time.Second)
	}
	switch {
	case k.Init == nil && len(k.Handlers) == 0:
		return o, fmt.Errorf("%w: Init is nil, and Handlers is empty", ErrConfig)
	case len(k.Handlers) > 0 && k.Store != nil && o.tx == nil:
		return o, fmt.Errorf("%w: Handlers need a TxStore, such as that of pgstore.NewTx, but Store is a %T", ErrConfig, k.Store)
	case min(k.Idle, k.Expire) < 0:
		return o, fmt.Errorf("%w: Idle or Expire is negative", ErrConfig)
	case min(k.MaxActive, k.MaxKeys, k.MaxState, k.MaxQueue) < 0:
		return o, fmt.Errorf("%w: MaxActive, MaxKeys, MaxState or MaxQueue is negative", ErrConfig)
	case k.MaxState > MaxStateSize:
		return o, fmt.Errorf("%w: MaxState of %d exceeds the limit of %d", ErrConfig, k.MaxState, MaxStateSize)
	}
	for _, key := range k.Pinned {
		if err := CheckKey(key); err != nil {
			return o, fmt.Errorf("%w: Pinned: %w", ErrConfig, err)
		}
		o.pinned[key] = true
	}
	if o.expire > 0 {
		o.idle = min(o.idle, o.expire)
	}
	return o, checkName("kind", k.Name)
}

// checkName validates the name of a kind, a method or a view.
func checkName(of, name string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	if name == "" || len(name) > maxKindLen || strings.Trim(name, allowed) != "" {
		return fmt.Errorf("%w: got %s name %q, want 1 to %d ASCII letters, digits, '.', '_' and '-'", ErrConfig, of, name, maxKindLen)
	}
	return nil
}

// CheckKey returns an error that wraps [ErrKey] unless key has 1 to [MaxKeyLen] bytes.
func CheckKey(key string) error {
	if key == "" || len(key) > MaxKeyLen {
		return fmt.Errorf("%w: got %d bytes, want 1 to %d", ErrKey, len(key), MaxKeyLen)
	}
	return nil
}

// hostName returns the name of a kind's host server.
func hostName(kind string) string { return "$" + kind + ":host" }

// serverName returns the name of an active entity's server, followed by suffix. Distinct
// keys have distinct names, and genserver.Label reduces them all to "$kind".
func serverName(kind, key, suffix string) string {
	name, plain := key, true
	for i := 0; i < len(key) && plain; i++ {
		plain = key[i] != '@' && key[i] != '%' && key[i] < utf8.RuneSelf
	}
	if !plain {
		name = strings.ReplaceAll(strings.ReplaceAll(key, "%", "%25"), "@", "%40")
	}
	if len(kind)+len(name)+2 > wire.NameMax || !plain && !utf8.ValidString(name) {
		sum := sha256.Sum256([]byte(key))
		name = "%#" + hex.EncodeToString(sum[:])
	}
	return "$" + kind + "/" + name + suffix
}
