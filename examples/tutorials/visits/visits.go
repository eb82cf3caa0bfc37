package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Visit declares a method of the server, with the types of its request and its reply.
var Visit = genserver.Method[string, string]{Server: "counter", Name: "visit"}

// counter returns the function that sets up a node's server, which counts visits by key.
func counter(id string) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		visits := make(map[string]int) // needs no lock: one handler runs at a time
		Visit.Handle(s, func(_ context.Context, _ genserver.From, key string) (string, error) {
			visits[key]++
			return fmt.Sprintf("node %s counted visit %d", id, visits[key]), nil
		})
		return nil
	}
}

// routes returns the HTTP API of a node.
func routes(node *membership.Cluster) http.Handler {
	pool := node.Pool("counters")
	mux := http.NewServeMux()
	mux.HandleFunc("GET /members", func(w http.ResponseWriter, _ *http.Request) {
		for _, m := range node.Members() {
			fmt.Fprintln(w, m.ID, m.Status)
		}
	})
	mux.HandleFunc("GET /owners/{key}", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, pool.Ring().Owners(r.PathValue("key"), 2))
	})
	mux.HandleFunc("POST /visits/{key}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		key := r.PathValue("key")
		reply, err := pool.Call(ctx, Visit, key, key) // the key selects the node, and is also the request
		if err != nil {
			log.Printf("visit failed: %q", err) // not for the client: it can name internal addresses
			http.Error(w, "the visit failed", http.StatusBadGateway)
			return
		}
		fmt.Fprintln(w, reply)
	})
	return mux
}
