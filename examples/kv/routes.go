package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

type api struct{ store *replicated.Store }

func (a api) routes(*membership.Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys/{key}", a.get)
	mux.HandleFunc("PUT /keys/{key}", a.put)
	mux.HandleFunc("DELETE /keys/{key}", a.delete)
	return mux
}

func (a api) get(w http.ResponseWriter, r *http.Request) {
	values, version, err := a.store.Get(r.Context(), r.PathValue("key"))
	texts := []string{}
	for _, value := range values {
		texts = append(texts, string(value))
	}
	reply(w, map[string]any{"values": texts, "version": version}, err)
}

// put replaces the values that the parameter version names, or all of them if it is absent.
func (a api) put(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, replicated.MaxSize))
	switch query := r.URL.Query(); {
	case err != nil || !utf8.Valid(value):
		http.Error(w, "invalid value: want at most 1 MiB of UTF-8", http.StatusBadRequest)
	case query.Has("version"):
		version, err := a.store.Put(r.Context(), r.PathValue("key"), replicated.Version(query.Get("version")), value)
		reply(w, map[string]any{"version": version}, err)
	default:
		reply(w, nil, a.store.Set(r.Context(), r.PathValue("key"), value))
	}
}

func (a api) delete(w http.ResponseWriter, r *http.Request) {
	if query := r.URL.Query(); query.Has("version") {
		reply(w, nil, a.store.Delete(r.Context(), r.PathValue("key"), replicated.Version(query.Get("version"))))
	} else {
		reply(w, nil, a.store.Clear(r.Context(), r.PathValue("key")))
	}
}

func reply(w http.ResponseWriter, body map[string]any, err error) {
	switch {
	case errors.Is(err, replicated.ErrLimit), errors.Is(err, replicated.ErrVersion):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case body == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body) // it fails only if the client has gone
	}
}
