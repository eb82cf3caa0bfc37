package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A Cart holds the quantity of each item.
type Cart struct{ Items map[string]int }

var (
	add   = entity.Method[string, int]{Kind: "cart", Name: "add"}
	items = entity.View[struct{}, map[string]int]{Kind: "cart", Name: "items"}
)

var carts = entity.Kind[Cart]{Name: "cart", Handlers: []entity.Handler[Cart]{
	entity.Handle(add, func(_ context.Context, tx *entity.Tx[Cart], item string) (int, error) {
		if tx.State.Items == nil {
			tx.State.Items = make(map[string]int)
		}
		tx.State.Items[item]++
		return tx.State.Items[item], nil
	}),
	entity.HandleView(items, func(_ context.Context, c *Cart, _ struct{}) (map[string]int, error) {
		return c.Items, nil
	}),
}}

// callTimeout limits a client's wait. It outlasts the failover delay of memory mode, which is 15 s.
const callTimeout = 30 * time.Second

func routes(node *membership.Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /carts/{user}/{item}", func(w http.ResponseWriter, r *http.Request) {
		item := r.PathValue("item")
		if len(item) > 255 || !utf8.ValidString(item) {
			http.Error(w, "invalid item: want at most 255 bytes of UTF-8", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		quantity, err := add.Call(ctx, node, r.PathValue("user"), item)
		reply(w, quantity, err)
	})
	mux.HandleFunc("GET /carts/{user}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		cart, err := items.Call(ctx, node, r.PathValue("user"), struct{}{})
		reply(w, cart, err)
	})
	return mux
}

func reply(w http.ResponseWriter, value any, err error) {
	switch {
	case errors.Is(err, entity.ErrKey):
		http.Error(w, "invalid user", http.StatusBadRequest)
	case err != nil:
		log.Printf("request failed: %q", err) // not for the client: it can name the database and its user
		http.Error(w, "the cart is unavailable", http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(value) // fails only if the client has gone
	}
}
