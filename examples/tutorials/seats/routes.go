package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// routes returns the HTTP API of a node.
func routes(node *membership.Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
		by := r.FormValue("by")
		duration, err := time.ParseDuration(r.FormValue("for"))
		if by == "" || err != nil || duration <= 0 {
			http.Error(w, "want by=NAME and for=DURATION, such as 10m", http.StatusBadRequest)
			return
		}
		_, err = hold.Call(r.Context(), node, r.PathValue("seat"), Hold{By: by, For: duration})
		reply(w, "held", err)
	})
	mux.HandleFunc("GET /seats/{seat}", func(w http.ResponseWriter, r *http.Request) {
		name, err := holder.Call(r.Context(), node, r.PathValue("seat"), struct{}{})
		reply(w, "holder: "+cmp.Or(name, "none"), err)
	})
	return mux
}

func reply(w http.ResponseWriter, text string, err error) {
	switch {
	case errors.Is(err, ErrHeld):
		http.Error(w, ErrHeld.Error(), http.StatusConflict)
	case errors.Is(err, entity.ErrKey):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, text)
	}
}
