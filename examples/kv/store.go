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
	copies   = 3               // owners of a key
	quorum   = 2               // of them, that must keep a write or answer a read: any two quorums share an owner
	patience = 2 * time.Second // with an owner that does not answer
	syncTime = time.Minute     // after which a node asks again for what it may have missed
	sizeMax  = 1 << 20         // bytes of a key with its values: what several owners take at once must fit into a message, of 16 MiB
)

// What a store refuses with. The errors have codes, so that errors.Is finds them on
// every node. A write that ends with errQuorum is not acknowledged, and may be there or not.
var (
	errBehind = genserver.NewError("kv-behind", "the node has not caught up with the ring")
	errQuorum = genserver.NewError("kv-quorum", "too few owners of the key are reachable")
	errLarge  = genserver.NewError("kv-large", "the key's sibling values would exceed the size limit")
)

// siblings are the values of a key, each behind an "=". An empty one says that a client
// deleted what it had seen.
type siblings = vectorclock.Siblings[string]

var codec = vectorclock.SiblingsCodec[string]{
	AppendValue: func(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil },
	Value:       func(data []byte) (string, error) { return string(data), nil },
}

func encode(s siblings) []byte {
	state, _ := codec.Append(nil, &s) // its errors are those of AppendValue
	return state
}

// An entry is a key with all that a node knows of it.
type entry struct {
	Ring  string // of who sends it: see ring.go
	Key   string
	State []byte // siblings, encoded
}

// A write is a value that a client puts in place of those that it has seen.
type write struct {
	Ring, Key, Value string
	Seen             vectorclock.Clock
}

// A store is the state of the server that each node runs. Only its handlers see it, one
// at a time, so that it needs no lock.
type store struct {
	node   *membership.Cluster
	ctx    context.Context // ends with the server
	disk   disk
	values map[string]siblings // what is here is on the disk

	// self is the record about the store, also on the disk. Its Name is who writes, in the
	// clocks of the values: a node that lost its disk gets another, as it must not count its
	// writes from one again under the old one. Its Ring is the one that the store has caught
	// up with, if the node has had no other since.
	self record

	serving bool                 // it has caught up since it started
	rings   []*hashring.Snapshot // that the node has had since it caught up, or since it started
	cut     int                  // grows while the node is in a minority; 0 once it has got what it missed there
}

// startStore starts the server of a node, which has its files in dir.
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
				go node.Close() // takes a while, and who waits for this server is told only when this function returns
			}
		})
		go st.follow()
		go st.rejoin()
		return nil
	})
}

// save writes a record. A store that cannot is ended by the panic, before it promises
// anything: nobody knows what is on such a disk until it is read again. Its node ends too,
// so that others do not take it for an owner that answers. So it does if the disk hangs.
func (st *store) save(r record) {
	hangs := time.AfterFunc(10*patience, st.node.Kernel().Abort) // Close would write to the disk, too
	err := st.disk.write(r)
	if !hangs.Stop() && err == nil {
		err = errors.New("the disk stalled until the node was cut off from the cluster")
	}
	if err != nil {
		panic(err)
	}
}

// keep writes down what is known of a key now.
func (st *store) keep(key string, s siblings) {
	st.save(record{Key: key, State: encode(s)})
	st.values[key] = s
}

// put makes a write an event of this node, which is an owner of the key, and has all
// owners keep it. The client has its answer when two of them do. If only this one does,
// the write is not undone: it may be read later, though errQuorum was the answer.
func (st *store) put(_ context.Context, from genserver.From, w write) (none struct{}, err error) {
	if err := st.check(w.Ring, w.Key); err != nil {
		return none, err
	}
	if w.Key == "" || !utf8.ValidString(w.Key) {
		return none, errors.New("the key is empty or is not valid UTF-8")
	}
	_, owners := locate(st.node, w.Key)
	if len(owners) < quorum {
		return none, errQuorum // and nothing is written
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
	go st.replicate(from, e, owners) // while the server goes on: two that waited for each other would stand still
	return none, genserver.Later
}

// replicate sends an entry to all owners, of which this node is one, and answers the client.
func (st *store) replicate(from genserver.From, e entry, owners []string) {
	ctx, cancel := context.WithTimeout(st.ctx, patience)
	defer cancel()
	kept := 0
	for _, r := range genserver.MultiCall[struct{}](ctx, st.node.Kernel(), owners, "merge", e) {
		if r.Err != nil {
			continue
		}
		if kept++; kept == quorum {
			from.Reply(struct{}{}) // the loop goes on: the last owner is to have it too
		}
	}
	from.ReplyError(errQuorum) // does nothing after a reply
}

// get returns what this node knows of a key.
func (st *store) get(_ context.Context, _ genserver.From, of entry) ([]byte, error) {
	return encode(st.values[of.Key]), st.check(of.Ring, of.Key)
}

// merge learns what another node knows of a key. A node that does not take part in its
// reads and writes learns it too, and says by its error that it does not count.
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
