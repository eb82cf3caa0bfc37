package entity

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// stationName is the name of the server that a node's hosts share.
const stationName = "$entities:node"

// stations holds the *station of each running node that has started a host.
var stations sync.Map

// A station is what the hosts of one node share: their announcements in its metadata, and a
// server through which one call reaches the hosts of several kinds. It lasts as long as its node,
// and is safe for concurrent use.
type station struct {
	cluster  *membership.Cluster
	nonce    string
	open     func() error // starts the server, once
	statuses batcher[question, status]
	surveys  batcher[surveyRequest, verdict]

	mu     sync.Mutex
	hosts  map[string]*Host // by kind
	starts int

	announcing sync.Mutex // held while the metadata changes
	announced  map[string]string
	packed     bool
}

// stationOf returns the station of a node.
func stationOf(c *membership.Cluster) (*station, error) {
	s := &station{cluster: c, nonce: rand.Text()[:hostmeta.NonceLen], hosts: make(map[string]*Host), announced: make(map[string]string)}
	s.statuses.kernel, s.statuses.event = c.Kernel(), statusEvent
	s.surveys.kernel, s.surveys.event = c.Kernel(), surveyEvent
	s.open = sync.OnceValue(s.serve)
	v, _ := stations.LoadOrStore(c, s)
	return v.(*station), v.(*station).open()
}

func (s *station) serve() error {
	server, err := genserver.Start(s.cluster.Kernel(), stationName, func(_ context.Context, server *genserver.Server) error {
		handleBatch(server, statusEvent, s, func(_ context.Context, h *Host, from string, q question) status { return h.settler.answer(from, q) })
		handleBatch(server, surveyEvent, s, func(ctx context.Context, h *Host, from string, r surveyRequest) verdict {
			return h.surveyor.serve(ctx, from, r)
		})
		return nil
	})
	var admin *genserver.Server
	if err == nil {
		if admin, err = genserver.Start(s.cluster.Kernel(), adminName, gateway{s}.init); err != nil {
			server.Kill()
		}
	}
	if err != nil {
		stations.Delete(s.cluster)
		return err
	}
	go func() {
		<-s.cluster.Kernel().Done()
		server.Kill()
		admin.Kill()
		stations.Delete(s.cluster)
	}()
	return nil
}

// newInstance returns the instance of a new host: the node's nonce, a counter, and a mark of the
// host's mode with the ID of its store, if known. An instance of the first release has no mark,
// and that release treats instances as opaque.
func (s *station) newInstance(store bool, storeID string) string {
	const base, counters = 36, 36 * 36 * 36
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starts++
	instance := s.nonce + strconv.FormatInt(int64(counters+s.starts%counters), base)[1:]
	if store {
		return instance + ".s" + storeID
	}
	return instance + ".m"
}

func (s *station) setHost(kind string, h *Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts[kind] = h
}

// withdraw removes a closed host and its announcement, unless another host has replaced it.
func (s *station) withdraw(ctx context.Context, h *Host) {
	s.mu.Lock()
	if s.hosts[h.name] == h {
		delete(s.hosts, h.name)
	}
	s.mu.Unlock()
	s.announcing.Lock()
	defer s.announcing.Unlock()
	if s.announced[h.name] == h.instance {
		_ = s.change(ctx, h.name, "") // fails only if the node is closing
	}
}

func (s *station) host(kind string) (h *Host, kinds int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts[kind], len(s.hosts)
}

// announce publishes the instance of a kind's host, or withdraws it if that is empty. The change
// may take effect even if ctx ends first.
func (s *station) announce(ctx context.Context, kind, instance string) error {
	s.announcing.Lock()
	defer s.announcing.Unlock()
	return s.change(ctx, kind, instance)
}

// change implements announce. s.announcing must be held.
func (s *station) change(ctx context.Context, kind, instance string) error {
	next := maps.Clone(s.announced)
	if next[kind] = instance; instance == "" {
		delete(next, kind)
	}
	var err error
	if !s.packed {
		err = s.cluster.SetMetaKey(ctx, hostmeta.KeyPrefix+kind, instance)
	}
	if s.packed || errors.Is(err, membership.ErrConfig) { // the metadata is full
		err = s.pack(ctx, next)
	}
	if !errors.Is(err, membership.ErrConfig) {
		s.announced = next
	}
	return err
}

// pack replaces the node's announcements with a packed one. s.announcing must be held.
func (s *station) pack(ctx context.Context, instances map[string]string) error {
	changes := map[string]string{hostmeta.PackedKey: hostmeta.Pack(instances)}
	if !s.packed {
		for _, m := range s.cluster.Members() {
			for key, instance := range m.Meta {
				if strings.HasPrefix(key, hostmeta.KeyPrefix) && !strings.Contains(instance, ".") && m.Status != membership.StatusStopped {
					return fmt.Errorf("%w: the node's metadata is full, and member %s runs a release that cannot read more kinds", membership.ErrConfig, m.ID)
				}
			}
		}
		for kind := range s.announced {
			changes[hostmeta.KeyPrefix+kind] = ""
		}
	}
	// The outcome must be known, because later changes depend on the form.
	err := s.cluster.SetMetaKeys(context.WithoutCancel(ctx), changes)
	s.packed = s.packed || err == nil
	return err
}

// status asks the host of a kind on another node for its status. Without such a host, the error
// wraps transport.ErrNoServer.
func (s *station) status(ctx context.Context, node, kind string, q question) (status, error) {
	if _, kinds := s.host(kind); kinds > 1 {
		// A node of the first release has no station, and an interceptor may not know it.
		answer, err := s.statuses.call(ctx, node, kind, q)
		if err == errNoHostThere {
			return answer, transport.ErrNoServer
		} else if !errors.Is(err, transport.ErrNoServer) && !errors.Is(err, transport.ErrDenied) {
			return answer, err
		}
	}
	return genserver.Call[status](ctx, s.cluster.Kernel(), hostName(kind)+"@"+node, statusEvent, q)
}
