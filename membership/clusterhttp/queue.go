package clusterhttp

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// queueRows is the number of a kind's oldest rows that a listing reads.
	queueRows = 200

	// listInterval is the least time between the end of one listing of a kind and the start of the next.
	listInterval = 3 * time.Second

	// listTime limits a listing, which outlives the requests that wait for it. Each waits for listWait.
	listTime = 30 * time.Second
	listWait = time.Second
)

// A queue is the reply to /api/v1/queue. It is immutable.
type queue struct {
	Kind    string     `json:"kind"`
	Time    time.Time  `json:"time,omitzero"`     // when the listing ended
	Loading bool       `json:"loading,omitempty"` // there is no recent listing yet
	Rows    []queueRow `json:"rows"`              // the most urgent first, and then the oldest
	More    bool       `json:"more,omitempty"`    // the kind may have newer rows
	Error   string     `json:"error,omitempty"`   // the reason that Rows is incomplete
}

// A queueRow is an undelivered message or a late alarm. It omits the request.
type queueRow struct {
	ID       string    `json:"id"`
	Kind     string    `json:"kind"`             // of the receiver
	Key      string    `json:"key"`              // with escapes for unprintable bytes
	Method   string    `json:"method,omitempty"` // empty for an alarm
	State    rowState  `json:"state"`
	Created  time.Time `json:"created"`
	Attempts int       `json:"attempts"`
	Error    string    `json:"error,omitempty"`
	Retry    string    `json:"retry"` // a command for a POSIX shell, like Drop
	Drop     string    `json:"drop"`
}

// A rowState is the reason that a row is undelivered.
type rowState string

const (
	rowParked    rowState = "parked"
	rowFailing   rowState = "failing"
	rowWaiting   rowState = "waiting"
	rowRunning   rowState = "running"
	rowPostponed rowState = "postponed"
)

// queue lists the rows of a kind. It is the only route that shows keys and the errors of handlers.
func (h *Handler) queue(w http.ResponseWriter, r *http.Request) {
	kind := r.URL.Query().Get("kind")
	if kind == "" {
		refuse(w, errors.New("missing kind: use /api/v1/queue?kind=cart"))
		return
	}
	gateway, canList := h.gatewayOf(r.Context(), kind)
	if gateway == "" {
		replyError(w, http.StatusNotFound, fmt.Errorf("no live member hosts kind %.64q, or has found rows of it", kind))
		return
	}
	if !canList {
		advice := "no host is running that could list the rows: run " + entityCommand("queue", kind)
		reply(w, queue{Kind: kind, Time: time.Now(), Rows: []queueRow{}, Error: advice})
		return
	}
	admin := entity.Admin{Kernel: h.cluster.Kernel(), Node: gateway}
	reply(w, h.queues.latest(r.Context(), admin, kind))
}

// gatewayOf returns a member that hosts a kind or has measured its queue, preferably this node, or "". It uses
// the survey, because a drained host is not announced. An instance without kinds can count rows, but not list them.
func (h *Handler) gatewayOf(ctx context.Context, kind string) (id string, canList bool) {
	self := h.cluster.ID()
	o := newOverview(h.surveyor.latest(ctx), h.cluster.Members(), membership.MemberEntities{Node: self, Kinds: h.cluster.Entities()})
	for _, host := range o.hosts[kind] {
		if id == "" || host.node == self {
			id = host.node
		}
	}
	return id, slices.ContainsFunc(o.reports, func(r memberReport) bool { return r.Node == id && len(r.Kinds) > 0 })
}

// A queueCache shares the listings of each kind among all requests. The zero value is ready, and is safe
// for concurrent use.
type queueCache struct {
	mu    sync.Mutex
	kinds map[string]*listing
}

type listing struct {
	last    queue
	running chan struct{} // closed when the running listing ends; nil if there is none
}

// latest returns a recent listing of a kind, and starts another if that is due.
func (c *queueCache) latest(ctx context.Context, admin entity.Admin, kind string) queue {
	l, running := c.startIfDue(admin, kind)
	if running != nil {
		select {
		case <-running:
		case <-time.After(listWait):
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return l.last
}

// startIfDue starts a listing, which reads the undelivered messages and late alarms of a kind, unless one is running or
// has ended recently. It returns the kind's entry in the cache. running is closed when the running listing ends, and is
// nil if there is none.
func (c *queueCache) startIfDue(admin entity.Admin, kind string) (_ *listing, running <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kinds == nil {
		c.kinds = make(map[string]*listing)
	}

	// Drop the results that are older than listTime, so that they are not shown as current. Requests renew a result,
	// so these belong to kinds that nobody has asked for lately.
	maps.DeleteFunc(c.kinds, func(_ string, l *listing) bool { return l.running == nil && time.Since(l.last.Time) > listTime })
	l := c.kinds[kind]
	if l == nil {
		l = &listing{last: queue{Kind: kind, Loading: true, Rows: []queueRow{}}}
		c.kinds[kind] = l
	}

	due := time.Since(l.last.Time) >= listInterval // true for a new entry, whose Time is zero
	if l.running == nil && due {
		l.running = make(chan struct{})
		go func() {
			next := listQueue(admin, kind)
			c.mu.Lock()
			defer c.mu.Unlock()
			l.last = next
			close(l.running)
			l.running = nil
		}()
	}
	return l, l.running
}

func listQueue(admin entity.Admin, kind string) queue {
	ctx, cancel := context.WithTimeout(context.Background(), listTime)
	defer cancel()
	pending, err := admin.Pending(ctx, kind, queueRows)
	q := queue{Kind: kind, Time: time.Now(), Rows: []queueRow{}, More: len(pending) == queueRows}
	if err != nil {
		q.Error = safeLine(err.Error())
	}
	for _, p := range pending {
		q.Rows = append(q.Rows, queueRow{
			ID: p.ID, Kind: p.Kind, Key: escape(p.Key), Method: p.Method, State: stateOf(p), Created: p.Created, Attempts: p.Attempts,
			Error: strings.Join(strings.Fields(p.Error), " "),
			Retry: entityCommand("retry", kind, p.ID), Drop: entityCommand("drop", kind, p.ID),
		})
	}
	order := []rowState{rowParked, rowFailing, rowWaiting, rowRunning, rowPostponed}
	slices.SortStableFunc(q.Rows, func(a, b queueRow) int { return slices.Index(order, a.State) - slices.Index(order, b.State) })
	return q
}

func stateOf(p entity.Pending) rowState {
	switch {
	case p.Parked:
		return rowParked
	case p.Postponed:
		return rowPostponed
	case p.Status == "failed" || p.Status == "blocked" || p.Status == "crashed":
		return rowFailing
	case p.Status == "running" && p.Attempts <= 1:
		return rowRunning
	case p.Status == "postponed": // its time has come
		return rowWaiting
	case p.Error != "" || p.Attempts > 1: // in a store, one attempt may be the one that is running
		return rowFailing
	}
	return rowWaiting
}

// entityCommand returns a command that is safe to paste into a shell. A store may derive the ID of an
// alarm from its key in any way.
func entityCommand(verb string, args ...string) string {
	return "clusterluck entity " + verb + " " + operands(args...)
}
