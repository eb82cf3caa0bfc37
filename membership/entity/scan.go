package entity

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"reflect"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// scanPage is the number of keys that a scan requests from a store at once.
const scanPage = 1000

// An Item is a key with its state.
type Item[S any] struct {
	// Key is the entity's key.
	Key string

	// State is the entity's state, converted by Kind.Upgrade if necessary.
	State S
}

// Scan yields the keys of the kind that have a state, in no particular order, without activating
// them. It is not a snapshot, but a key that exists throughout appears once. The node need not
// host the kind, and its memory use does not grow with the number of keys.
//
// A state that cannot be decoded yields its key and an error that wraps [ErrBadState], and the
// scan continues. Any other error is the last value. In store mode, Kind.Store must implement
// [Scanner]. In memory mode, Scan asks each host, and fails with [ErrMoving] if keys move. It
// omits the states of a host that is down.
func (k Kind[S]) Scan(ctx context.Context, node *membership.Cluster) iter.Seq2[Item[S], error] {
	return func(yield func(Item[S], error) bool) {
		p := program[S]{kind: k}
		visit := func(key string, state []byte) bool {
			item := Item[S]{Key: key}
			if err := p.decode(key, state, &item.State); err != nil {
				return yield(Item[S]{Key: key}, fmt.Errorf("entity: scan %q: key %q: %w", k.Name, key, err))
			}
			return yield(item, nil)
		}
		err := checkName("kind", k.Name)
		if err == nil && k.Store != nil {
			err = scanStore(ctx, k.Store, k.Name, visit)
		} else if err == nil {
			err = NewClient(ctx, node, k.Name).scan(ctx, visit)
		}
		if err != nil && err != errScanStopped {
			yield(Item[S]{}, fmt.Errorf("entity: scan %q: %w", k.Name, err))
		}
	}
}

var (
	errScanStopped = errors.New("scan stopped") // its visit function has returned false
	errScanCut     = errors.New("the stream ended early")
)

func scanStore(ctx context.Context, store Store, kind string, visit func(key string, state []byte) bool) error {
	scanner, ok := store.(Scanner)
	if !ok {
		return fmt.Errorf("%w: Store of type %T is not a Scanner", ErrConfig, store)
	}
	for cursor := ""; ; {
		page, next, err := scanner.Scan(ctx, kind, cursor, scanPage)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStore, err)
		}
		for _, e := range page {
			if !visit(e.Key, e.State) {
				return errScanStopped
			}
		}
		if cursor = next; cursor == "" {
			return nil
		}
	}
}

// scan visits the states of all hosts in memory mode.
func (c *Client) scan(ctx context.Context, visit func(key string, state []byte) bool) error {
	r := c.current()
	if err := c.cluster.CheckRouting(); err != nil {
		return err
	} else if r.ring.Len() == 0 {
		return ErrNoHost
	}
	for _, to := range r.hosts {
		if r.isOld(to.id) {
			return oldHost(to.id)
		} else if to.stored {
			return fmt.Errorf("%w: host %s has a Store, and the Kind has none", ErrConfig, to.id)
		}
	}
	for _, to := range r.hosts {
		if err := c.scanHost(ctx, to, r.ring, visit); err == errScanStopped {
			return err
		} else if ctx.Err() != nil {
			return context.Cause(ctx)
		} else if c.current().ring != r.ring {
			return ErrMoving
		} else if err != nil {
			return fmt.Errorf("host %s: %w", to.id, err)
		}
	}
	return nil
}

func (c *Client) scanHost(ctx context.Context, to route, ring *hashring.Snapshot, visit func(key string, state []byte) bool) error {
	fingerprint := ring.Fingerprint()
	m := genserver.Message{Ref: hostName(c.kind) + to.suffix, Event: scanEvent, Value: fingerprint[:]}
	opening, cancel := context.WithTimeout(ctx, c.cluster.Kernel().CallTimeout())
	defer cancel()
	_, stream, err := genserver.OpenStream[struct{}](opening, c.cluster.Kernel(), m)
	for b := backoff(0); errors.Is(err, ErrMoving) && c.current().ring == ring && b.wait(opening, pollMax, nil); {
		_, stream, err = genserver.OpenStream[struct{}](ctx, c.cluster.Kernel(), m)
	}
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	if err = readScan(stream, visit); errors.Is(err, errScanCut) {
		return fmt.Errorf("%w: %v", ErrMoving, err)
	}
	return err
}

// readScan reads the stream of a scan: batches, each preceded by its length as a uvarint, and
// then the length 0.
func readScan(stream io.Reader, visit func(key string, state []byte) bool) error {
	in := bufio.NewReader(stream)
	for {
		n, err := binary.ReadUvarint(in)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %v", errScanCut, err)
		case n == 0:
			return nil
		case n > membership.MinBodyMax+batchBytes:
			return fmt.Errorf("invalid batch of %d bytes", n)
		}
		data := make([]byte, n)
		if _, err := io.ReadFull(in, data); err != nil {
			return fmt.Errorf("%w: %v", errScanCut, err)
		}
		b, err := parseBatch(data)
		if err != nil {
			return err
		}
		for _, e := range b.entries {
			if !visit(e.key, []byte(e.state)) {
				return errScanStopped
			}
		}
	}
}

// handleScan streams the host's states. The host must have the caller's ring, and be settled in
// it, which shows that no other host holds one of its keys.
func (h *Host) handleScan(_ context.Context, _ genserver.From, fingerprint []byte, _ io.Reader) (struct{}, io.Reader, error) {
	h.lock()
	defer h.unlock()
	if own := h.view.ring.Fingerprint(); string(own[:]) != string(fingerprint) || len(h.settler.settled) != 1 || h.store != nil {
		return struct{}{}, nil, ErrMoving
	}
	return struct{}{}, &scanReader{host: h, ring: h.view.ring, keys: reflect.ValueOf(h.records).MapRange()}, nil
}

// A scanReader produces the stream of a scan. It ends early if the ring changes.
type scanReader struct {
	host  *Host
	ring  *hashring.Snapshot
	keys  *reflect.MapIter // over Host.records, which may change between batches; nil at the end
	buf   []byte
	ended bool
}

func (s *scanReader) Read(p []byte) (int, error) {
	if len(s.buf) == 0 && (s.ended || !s.fill()) {
		return 0, io.EOF
	}
	n := copy(p, s.buf)
	s.buf = s.buf[n:]
	return n, nil
}

func (s *scanReader) fill() bool {
	h := s.host
	h.lock()
	defer h.unlock()
	if h.view.ring != s.ring || h.life.Err() != nil {
		return false
	}
	b, now := batch{from: h.instance, to: h.instance}, h.now()
	for size := 0; size < batchBytes && s.keys != nil; {
		if !s.keys.Next() {
			s.keys = nil
			break
		}
		r := s.keys.Value().Interface().(*record)
		if h.view.owner(r.key) != h.self || h.dropIfExpired(r, now) {
			continue
		}
		state := r.state
		if r.active != nil {
			state = r.active.savedState()
		}
		if state != "" {
			b.entries, size = append(b.entries, entry{key: r.key, state: state}), size+len(r.key)+len(state)+entryOverhead
		}
	}
	if s.ended = len(b.entries) == 0; s.ended {
		s.buf = []byte{0}
	} else {
		s.buf = appendString(nil, string(appendBatch(nil, b)))
	}
	return true
}
