package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// maxKey limits the length of a key, in bytes.
const maxKey = 1024

// routes returns the HTTP interface of the store. It has no access control.
func routes(node *membership.Cluster) http.Handler {
	a, mux := api{node}, http.NewServeMux()
	mux.HandleFunc("GET /keys/{key}", checkKey(a.handleGet))
	mux.HandleFunc("PUT /keys/{key}", checkKey(a.handlePut))
	mux.HandleFunc("DELETE /keys/{key}", checkKey(func(w http.ResponseWriter, r *http.Request) { a.write(w, r, "") }))
	mux.HandleFunc("GET /settled", a.handleSettled)
	return mux
}

type api struct{ node *membership.Cluster }

// checkKey rejects a request whose key is invalid.
func checkKey(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if key := r.PathValue("key"); len(key) > maxKey || !utf8.ValidString(key) {
			http.Error(w, fmt.Sprintf("invalid key: want at most %d bytes of UTF-8", maxKey), http.StatusBadRequest)
			return
		}
		next(w, r)
	}
}

// handleGet replies with the concurrent values of a key, and the context by which a write replaces them.
func (a api) handleGet(w http.ResponseWriter, r *http.Request) {
	state, err := get(r.Context(), a.node, r.PathValue("key"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	seen, err := state.Context().MarshalBinary()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	reply(w, http.StatusOK, map[string]any{"values": valuesOf(state), "context": base64.RawURLEncoding.EncodeToString(seen)})
}

func (a api) handlePut(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSize))
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		http.Error(w, errLarge.Error(), http.StatusRequestEntityTooLarge)
	case err != nil || len(value) == 0 || !utf8.Valid(value):
		http.Error(w, "invalid value: want a body of UTF-8 that is not empty", http.StatusBadRequest)
	default:
		a.write(w, r, string(value))
	}
}

// write replaces the values that the parameter context covers. Without one, it replaces none.
func (a api) write(w http.ResponseWriter, r *http.Request, value string) {
	var seen vectorclock.Clock
	data, err := base64.RawURLEncoding.DecodeString(r.URL.Query().Get("context"))
	if err == nil && len(data) > 0 {
		err = seen.UnmarshalBinary(data)
	}
	if err != nil || value == "" && len(data) == 0 {
		http.Error(w, "invalid context: want the one that GET has returned", http.StatusBadRequest)
		return
	}

	switch err := put(r.Context(), a.node, r.PathValue("key"), value, seen); {
	case errors.Is(err, errLarge):
		http.Error(w, errLarge.Error(), http.StatusRequestEntityTooLarge)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// handleSettled reports whether every member has its data for this node's ring.
func (a api) handleSettled(w http.ResponseWriter, r *http.Request) {
	ring := a.node.Ring()
	status, waiting := http.StatusOK, unfilled(r.Context(), a.node, ring)
	if len(waiting) > 0 {
		status = http.StatusServiceUnavailable
	}
	reply(w, status, map[string]any{"members": membersOf(ring), "waiting": waiting})
}

// valuesOf returns the distinct values of a key in order, without tombstones.
func valuesOf(state versions) []string {
	values := []string{}
	for _, v := range state.Values() {
		if v != "" {
			values = append(values, v)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client has gone
}
