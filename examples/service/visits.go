package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// callTimeout is the deadline of each call, by which an overloaded server sheds load.
const callTimeout = 5 * time.Second

// A count is the reply to a visit.
type count struct {
	Node   string `json:"node"` // the node that counted the visit
	Visits int    `json:"visits"`
}

// visit counts a visit to the key in its request.
var visit = genserver.Method[string, count]{Server: "visits", Name: "visit"}

// forwardVisit returns the HTTP handler, which calls the key's owner in the pool. The keys of
// a node that stops or dies go to the others.
func forwardVisit(node *membership.Cluster) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		if len(key) > 255 || !utf8.ValidString(key) {
			http.Error(w, "invalid key: want at most 255 bytes of UTF-8", http.StatusBadRequest)
			return
		}

		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		reply, err := node.Pool("visits").Call(ctx, visit, key, key)
		if err != nil {
			slog.Warn("visit failed", "key", key, "err", err)
			http.Error(w, "the key's owner did not reply", http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(reply) // fails only if the client has gone
	}
}

// countVisits returns the init function of the GenServer. Its handler never forwards, so a
// request takes at most one hop, even while two nodes disagree about the owner.
//
// The counts are in memory, and start from zero when a key moves to another node. Package
// entity moves such state, as examples/ratelimit shows; examples/kv replicates it.
func countVisits(id string) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		visits := make(map[string]int)
		visit.Handle(s, func(_ context.Context, _ genserver.From, key string) (count, error) {
			visits[key]++
			return count{Node: id, Visits: visits[key]}, nil
		})
		return nil
	}
}
