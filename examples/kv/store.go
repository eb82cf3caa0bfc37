package main

import (
	"context"
	"errors"
	"os"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

const (
	copies   = 3               // replicas of each key
	quorum   = 2               // replicas needed for a read or a write, so that any two quorums overlap
	patience = 2 * time.Second // timeout for an unresponsive replica
	syncTime = time.Minute     // interval of anti-entropy
	sizeMax  = 1 << 20         // bytes per key; merged concurrent writes must still fit in a 16 MiB message
)

// These errors have codes, so errors.Is matches them across nodes. A write that fails
// with errQuorum may still have been applied.
var (
	errBehind = genserver.NewError("kv-behind", "the node has not caught up with the ring")
	errQuorum = genserver.NewError("kv-quorum", "too few owners of the key are reachable")
	errLarge  = genserver.NewError("kv-large", "the key's sibling values would exceed the size limit")
)

// siblings holds the concurrent values of a key. Each value has the prefix "=", and the
// empty string is a tombstone.
type siblings = vectorclock.Siblings[string]

var codec = vectorclock.SiblingsCodec[string]{
	AppendValue: func(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil },
	Value:       func(data []byte) (string, error) { return string(data), nil },
}

func encode(s siblings) []byte {
	state, _ := codec.Append(nil, &s) // fails only if AppendValue does
	return state
}

// An entry is one replica's state of a key, as sent between nodes.
type entry struct {
	Ring  string // the fingerprint of the sender's ring
	Key   string
	State []byte // the encoded siblings
}

// A write is a client's request to replace the values that Seen covers with Value.
type write struct {
	Ring, Key, Value string
	Seen             vectorclock.Clock
}

// A store is the state of the server that each node runs. It needs no lock, because
// handlers run one at a time, and the background goroutines reach the mutable fields
// only by calling handlers.
type store struct {
	node   *membership.Cluster
	ctx    context.Context // canceled when the server stops
	disk   disk
	values map[string]siblings // updated only after the disk

	// self is the store's durable metadata. Name is its actor name in vector clocks. It is
	// random, so that a node that lost its disk does not reuse event numbers. Ring is the
	// fingerprint of the ring that the store has synced with, or empty after a ring change.
	self record

	serving bool                 // the store has synced at least once since it started
	rings   []*hashring.Snapshot // every ring since the last sync, or since the start
	cut     int                  // nonzero from entering a minority until the next sync
}

// startStore loads the records in dir, and starts the server "kv" on node.
func startStore(node *membership.Cluster, dir string) (*genserver.Server, error) {
	return genserver.Start(node.Kernel(), "kv", func(ctx context.Context, s *genserver.Server) error {
		st := &store{node: node, ctx: genserver.Detach(ctx), disk: disk{dir, (*os.File).Sync}, values: make(map[string]siblings)}
		records, err := st.disk.read()
		if err != nil {
			return err
		}
		for _, r := range records {
			if r.Key == "" {
				st.self = r
			} else if st.values[r.Key], err = codec.Decode(r.State); err != nil {
				return err
			}
		}
		genserver.Handle(s, "put", st.put)
		genserver.Handle(s, "get", st.get)
		genserver.Handle(s, "merge", st.merge)
		genserver.HandleStream(s, "list", st.list)
		genserver.Handle(s, "behind", st.behind)
		genserver.Handle(s, "caught up", st.caughtUp)
		genserver.Handle(s, "cut off", st.cutOff)
		s.OnStop(func(reason error) {
			if errors.Is(reason, transport.ErrCrashed) {
				go node.Close() // Close is slow, and OnStop delays the server's exit
			}
		})
		go st.follow()
		go st.rejoin()
		return nil
	})
}

// save writes a record, and panics if that fails or hangs. The contents of the disk are
// then unknown, so the store must not acknowledge anything more. The panic stops the
// server, and OnStop closes the node, so that clients skip this replica.
func (st *store) save(r record) {
	hangs := time.AfterFunc(10*patience, st.node.Kernel().Abort) // Close would block on the disk too
	err := st.disk.write(r)
	if !hangs.Stop() && err == nil {
		err = errors.New("the disk stalled until the node was cut off from the cluster")
	}
	if err != nil {
		panic(err)
	}
}

// keep stores the new state of a key on disk, and then in memory.
func (st *store) keep(key string, s siblings) {
	st.save(record{Key: key, State: encode(s)})
	st.values[key] = s
}

// put coordinates a write: it applies the write locally, sends the result to all replicas,
// and replies once a quorum has stored it. A write that misses the quorum is not rolled
// back, so a later read may return it although put returned errQuorum.
func (st *store) put(_ context.Context, from genserver.From, w write) (none struct{}, err error) {
	if err := st.check(w.Ring, w.Key); err != nil {
		return none, err
	}
	if w.Key == "" || !utf8.ValidString(w.Key) {
		return none, errors.New("the key is empty or is not valid UTF-8")
	}
	_, owners := locate(st.node, w.Key)
	if len(owners) < quorum {
		return none, errQuorum // fail before writing anything
	}
	s := st.values[w.Key]
	s = s.Clone()
	if _, err := s.Put(&w.Seen, st.self.Name, w.Value); err != nil {
		return none, err
	}
	e := entry{w.Ring, w.Key, encode(s)}
	if len(e.Key)+len(e.State) > sizeMax {
		return none, errLarge
	}
	st.keep(w.Key, s)
	// Reply later, from another goroutine. Two coordinators that blocked on each other's
	// merge handlers would deadlock.
	go st.replicate(from, e, owners)
	return none, genserver.Later
}

// replicate sends an entry to all replicas, including this node, and replies to the client.
func (st *store) replicate(from genserver.From, e entry, owners []string) {
	ctx, cancel := context.WithTimeout(st.ctx, patience)
	defer cancel()
	kept := 0
	for _, r := range genserver.MultiCall[struct{}](ctx, st.node.Kernel(), owners, "merge", e) {
		if r.Err != nil {
			continue
		}
		if kept++; kept == quorum {
			from.Reply(struct{}{}) // leaving the loop would cancel the call to the last replica
		}
	}
	from.ReplyError(errQuorum) // does nothing after a reply
}

// get returns this replica's state of a key.
func (st *store) get(_ context.Context, _ genserver.From, of entry) ([]byte, error) {
	return encode(st.values[of.Key]), st.check(of.Ring, of.Key)
}

// merge merges another replica's state of a key into the store. If this node may not
// serve the key, it still stores the state, but returns errBehind so that the sender does
// not count it toward a quorum.
func (st *store) merge(_ context.Context, _ genserver.From, e entry) (none struct{}, err error) {
	theirs, err := codec.Decode(e.State)
	if err != nil {
		return none, err
	}
	s := st.values[e.Key]
	s = s.Clone()
	if s.Sync(&theirs) {
		st.keep(e.Key, s)
	}
	return none, st.check(e.Ring, e.Key)
}
