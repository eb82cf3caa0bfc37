// Package entity runs one server per key at the key's owner, with a state that moves with
// the key or lives in a database.
//
// Most programs need only these calls. They keep a durable counter for each key in the
// database db, an *sql.DB:
//
//	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
//	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
//		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
//			*tx.State += n
//			return *tx.State, nil
//		}),
//	}}
//
//	store := service.NewStore(func(ctx context.Context) (entity.Store, error) {
//		return pgstore.NewTx(ctx, db, pgstore.Config{}) // or sqlitestore.New, or mysqlstore.New
//	})
//	app, err := service.Start(ctx, store, service.Config{
//		Kinds: []service.Kind{service.HostWithStore(counters, store)},
//	})
//	if err != nil {
//		return err
//	}
//	defer app.Close()
//
//	total, err := add.Call(ctx, app.Node(), "user:42", 1)
//
// The processes that do so on one database form a cluster, and divide the keys; see
// [github.com/clusterluck/clusterluck/membership/service].
//
// A [Kind] describes the entities that share a state type and handlers. A node that starts a
// kind is a host of it, and any member can call the entity of a key. An entity starts on its
// first call and handles its calls one at a time, so its state needs no lock. When it is idle
// it becomes dormant: its server stops, and the next call starts it again with the same state.
//
// Keys are placed by the cluster's ring, reduced to the hosts that are ready and not down,
// so the owner of an entity can differ from [membership.Cluster.Owner]. A host stops its
// entities while fewer than Config.MinMembers members are live.
//
// # What an application needs
//
//   - To define a kind: [Kind], [Method], [View], [Handle], [HandleView], [Alarm] and [Tx].
//   - To run it: package service. Only a program that starts its own node needs [Start] and [Host].
//   - To make it durable: a store from package sqlitestore, pgstore or mysqlstore.
//   - To reach it: [Method.Call], [View.Call], and [Method.Enqueue] with an [Enqueuer].
//   - To apply a repeated request once: [Method.CallWithID].
//   - To run a long job in steps that each commit their progress: an [Alarm] and [Tx.Continue].
//   - To show that progress, or any state, without waiting for a handler: [Kind.Get].
//   - To operate it: [Admin], [StoreAdmin] and [CopyStore].
//   - To test it: package entitytest.
//
// The functions [Call], [Update], [Read] and [Peek] belong to a lower-level style; see
// "Handlers with Init". The types in the last section, "Writing a store", matter only to
// the author of a store.
//
// # Methods
//
// A [Method] is a transaction on one key. Its handler may run more than once, but at most one
// run commits: the state, the reply, the time of the next [Alarm] and the messages of
// [Method.Send] commit together. A [View] reads the state, once or with [View.Watch].
// [Kind.Get] reads a state without waiting for its entity, and [Kind.Scan] lists all states.
// An [Admin] inspects entities without knowing their types.
//
// # The path of a call
//
// [Method.Call] finds the host that owns the key, and sends it the request. If the entity
// is dormant, the host first starts its server. One run of that server, until it stops
// again, is an activation.
//
// The activation loads the state if it has none, runs the handler in a [Tx], and encodes the
// new state. In memory mode the run then commits at once. In store mode the host writes a
// changed state with a compare-and-swap, and holds the reply until that write succeeds. The
// write includes a receipt of the call, so the caller can repeat a call whose reply was lost:
// the entity answers from the receipt, and does not run the handler again.
//
// # Store mode
//
// With Kind.Store, which service.HostWithStore sets, no reply leaves before the state that it
// observed is durable. Calls are then linearizable per key under any crash, pause or partition,
// without assumptions about clocks. Two hosts can still run a key at the same time, also
// briefly during a planned change, but the store accepts the writes of only one. A successful
// method call commits exactly once, and so do alarms and messages. Calls that queue for one key
// share a commit.
//
// A rolling update can add a Store to a kind in memory mode. It loses nothing if the store
// starts empty, every host drains before it stops, and one host with the store keeps running
// until the last one without has drained. Messages pass between the modes meanwhile. There is no
// way back.
//
// # Memory mode
//
// By default a state exists only in the memory of one host, and no external service is
// needed. Provided that every host drains before it stops, no running member stays down for
// longer than Kind.FailoverDelay, and no two clusters with entities are joined, the following
// holds through any overlapping joins, leaves, weight changes and restarts:
//
//   - A key has at most one state, and at most one handler that can change it.
//   - No acknowledged update is lost, unless the state expires.
//   - A message takes effect exactly once, although its handler may run again.
//   - Calls to a key that moves wait within their deadline. Calls to other keys do not.
//
// Otherwise a call or a message still takes effect at most once, but:
//
//   - A crash loses that host's states, alarms and undelivered messages. Its keys start empty
//     elsewhere once it is down.
//   - A long partition or pause can run a key twice, once on each side. Afterward one state
//     arrives at the other's host, and Kind.Merge decides.
//   - A message is given up, and logged, if its reply is lost and it cannot be repeated within
//     about two minutes.
//   - A host that leaves or is removed first hands over its states. If no other host can take
//     them, it stays. An evicted host keeps them, and hands them over once it has rejoined.
//
// Merges and discarded states are logged and counted in [Stats]. Memory mode suits
// sessions, rate limits and caches, and never money.
//
// Before a host creates a key in a range that it has just gained, every live member is
// asked twice whether the key exists elsewhere, by one host on behalf of all. A member that is
// unreachable delays such keys until it is declared down.
//
// # States
//
// A state is encoded like a genserver message, after each update, and an update whose state
// could not be decoded again is refused with [ErrBadState]. So is one that sets a field which
// cannot be saved, such as an unexported one, in the state or in a message. Tag a cache `cbor:"-"`:
// it is then lost when the entity becomes dormant, moves or rolls back. See Kind.Upgrade for
// changes to the state's type.
//
// An update that fails or panics is rolled back. Kind.Timeout limits a handler, and the time for which
// it may delay a planned move. A handler is killed if it delays the move any longer, or until 5 seconds
// before the deadline of a [Host.Drain], or if it outlives its context by Kind.HangTimeout. The entity
// then continues with its previous state. In store mode, a write that the handler has already begun may
// still take effect.
//
// # Handlers with Init
//
// Kind.Init suits what belongs to one activation, such as a connection, a timer from
// [Entity.Every], or an effect that must not repeat. It registers events with [Update], [Read]
// and [Peek], which [Call] reaches. Such a handler runs at most once per call, so the caller
// handles [ErrConflict] and unknown outcomes; see [SafeToRetry]. There are no casts, because a
// cast to an entity that has just moved would be lost. One kind can use both styles.
//
// # Singletons
//
// A key in Kind.Pinned with an alarm or a timer is a cluster singleton. In a partition each
// side runs one, so a leader that must be exclusive needs store mode and a fencing token. A
// plain counter in the state is not a safe token, because a restore from a backup takes it
// back. Use [Entity.Fence], or follow [the guide to locks].
//
// # Interceptors
//
// An entity's server is named "$kind/key", which metrics and spans report as "$kind". The events
// of methods and views are their names after "$m/" and "$v/", and that of alarms is "$alarm".
// Outgoing interceptors see each call once, however many attempts it takes. Hosts and clients
// also call the servers "$kind:host" and "$entities:node", and an interceptor must let those
// calls pass. An [Admin] calls "$entities:admin", and so does each node that forwards its requests.
//
// # Writing a store
//
// A [Store] keeps states, which suffices for handlers with Init. Methods need a [TxStore], which
// adds a queue; its data types are [Record], [Commit], [Message] and [Backlog]. Each further
// interface is optional:
//
//   - [LeaseStore], with [QueueQuery], [QueueEntry] and [QueueChange], lets hosts schedule deliveries.
//   - [VersionFetcher] makes views cheaper.
//   - [Scanner] lists keys, and [Purger] removes the records of deleted ones.
//   - [QueueAdmin], [QueueEditor] and [DelayedLister] let an operator inspect and repair the queue.
//   - [DocumentStore] keeps a [Document] beside each state.
//   - [Enqueuer], [BulkEnqueuer] and [TxEnqueuer] accept messages from outside a handler.
//   - [BulkStore], with [Rows] and [StoredRecord], supports [CopyStore].
//
// This set of interfaces is closed. All of them keep working, but none will be added, so a new feature may
// need one of this module's stores without a wrapper. For any other store of a kind with Handlers, [Start] logs
// the features that it lacks. Hosts also recognize the methods NativeStore and AroundQueue, which exist only for
// this project's tests.
//
// Package storetest has the conformance suites, and [Write a store] has the steps.
//
// [Write a store]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/write-a-store.md
// [the guide to locks]: https://github.com/clusterluck/clusterluck/blob/main/docs/entities/use-locks.md
package entity
