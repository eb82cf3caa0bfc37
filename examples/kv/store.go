package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

const (
	copies      = 3           // replicas of each key
	quorum      = 2           // replicas needed for a read or a write, so that any two quorums overlap
	callTimeout = time.Second // for the replies of a quorum; a drop and a restore wait that long
	maxSize     = 1 << 20     // bytes of one key's values; merged ones must still fit in a message
)

// These errors have codes, so errors.Is matches them across nodes.
var (
	errBehind = genserver.NewError("kv-behind", "the replica has another ring, or lacks its data")
	errLarge  = genserver.NewError("kv-large", "the values of the key would exceed 1 MiB")
)

// versions holds the concurrent values of a key. The empty value is a tombstone. A bare
// Siblings would work in a local call, but has no encoding for a remote one.
type versions struct{ vectorclock.Siblings[string] }

var codec = vectorclock.SiblingsCodec[string]{
	AppendValue: func(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil },
	Value:       func(data []byte) (string, error) { return string(data), nil },
}

// MarshalBinary implements [encoding.BinaryMarshaler].
func (v versions) MarshalBinary() ([]byte, error) { return codec.Append(nil, &v.Siblings) }

// UnmarshalBinary implements [encoding.BinaryUnmarshaler].
func (v *versions) UnmarshalBinary(data []byte) (err error) {
	v.Siblings, err = codec.Decode(data)
	return err
}

// A request is a message to a replica.
type request struct {
	Ring  string // the name of the sender's ring
	Key   string
	Value string            // of a put
	Seen  vectorclock.Clock // of a put: the context of the values that it replaces
	State versions          // of a merge
}

// A store is the replica on one node.
type store struct {
	node *membership.Cluster
	disk disk

	mu       sync.Mutex          // guards the disk and the following fields
	keys     map[string]versions // a value is never modified, because local replies share it
	actors   map[string]string   // this process's actor name for each key that it has written
	progress progress
	dated    string // the name of the last ring that was compared with progress.Clock
}

// progress is the stored state of the rules by which the data follows the ring.
type progress struct {
	Filled *hashring.Snapshot // the last ring for which the data was complete, or nil

	// Clock and Collections date the newest ring by which the node has answered a request.
	Clock       vectorclock.Clock
	Collections uint64
}

// init loads the disk, and starts the server "kv" and its background work.
func (s *store) init(ctx context.Context, server *genserver.Server) (err error) {
	s.node, s.actors = service.NodeOf(ctx), make(map[string]string)
	if s.keys, s.progress, err = s.disk.load(); err != nil {
		return err
	}

	s.handleKey(server, "get", func(request) error { return nil })
	s.handleKey(server, "put", s.putLocked)
	s.handleKey(server, "merge", func(q request) error { return s.mergeLocked(q.Key, q.State) })
	genserver.HandleStream(server, "export", s.handleExport)
	genserver.Handle(server, "filled", s.handleFilled)

	go s.follow(genserver.Detach(ctx))
	go s.repair(genserver.Detach(ctx))
	return nil
}

// handleKey registers a handler that runs f behind the fence, and replies with the key's state.
func (s *store) handleKey(server *genserver.Server, event string, f func(request) error) {
	genserver.Handle(server, event, func(_ context.Context, _ genserver.From, q request) (reply versions, err error) {
		err = s.fenced(q.Ring, func() error {
			if !s.holds(s.progress.Filled, q.Key) {
				return errBehind // the node has gained the key, and has yet to fill it
			}
			err := f(q)
			reply = s.keys[q.Key]
			return err
		})
		return reply, err
	})
}

// holds reports whether this node is a replica of key in a ring, which may be nil.
func (s *store) holds(ring *hashring.Snapshot, key string) bool {
	return ring != nil && slices.Contains(ring.AppendZoneOwners(nil, key, copies), s.node.ID())
}

// putLocked gives a write its dot, and stores it.
func (s *store) putLocked(q request) error {
	// A name that outlived the process, or the key, could count writes that the disk no longer has.
	if s.actors[q.Key] == "" {
		s.actors[q.Key] = rand.Text()[:16]
	}
	old := s.keys[q.Key]
	next := versions{old.Clone()}
	if _, err := next.Put(&q.Seen, s.actors[q.Key], q.Value); err != nil {
		return err
	}
	if data, _ := next.MarshalBinary(); len(data) > maxSize { // the codec cannot fail
		return errLarge
	}
	return s.keepLocked(q.Key, next)
}

// mergeLocked merges another replica's state of a key.
func (s *store) mergeLocked(key string, theirs versions) error {
	old := s.keys[key]
	next := versions{old.Clone()}
	if !next.Sync(&theirs.Siblings) {
		return nil
	}
	return s.keepLocked(key, next)
}

// keepLocked stores the state of a key on disk, and only then in memory.
func (s *store) keepLocked(key string, state versions) error {
	if err := s.disk.writeKey(record{key, state}); err != nil {
		s.node.Logger().Error("failed to store a key", "err", err)
		return err
	}
	s.keys[key] = state
	return nil
}

// saveLocked stores the progress on disk, and only then in memory.
func (s *store) saveLocked(p progress) error {
	if err := s.disk.writeProgress(p); err != nil {
		s.node.Logger().Error("failed to store the progress", "err", err)
		return err
	}
	s.progress = p
	return nil
}

// nameOf returns a string that identifies a ring's members, with their weights and zones.
func nameOf(ring *hashring.Snapshot) string { return fmt.Sprintf("%x", ring.Fingerprint()) }

// membersOf returns the IDs of a ring's members.
func membersOf(ring *hashring.Snapshot) (ids []string) {
	for n := range ring.Nodes() {
		ids = append(ids, n.ID)
	}
	return ids
}
