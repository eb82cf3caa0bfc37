package pages_test

import (
	"context"
	"fmt"
	"log"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

type Basket struct {
	Items vectorclock.Siblings[string]
}

// basketServer returns a server that holds one write of its own. Its event "sync" merges the caller's basket, and
// replies with the result. Its event "pull" makes that call to a peer.
func basketServer(k *transport.Kernel, item string) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		var basket Basket
		genserver.Handle(s, "sync", func(_ context.Context, _ genserver.From, theirs Basket) (Basket, error) {
			basket.Items.Sync(&theirs.Items)
			return basket, nil
		})
		genserver.Handle(s, "pull", func(ctx context.Context, _ genserver.From, peer string) (Basket, error) {
			theirs, err := genserver.Call[Basket](ctx, k, "basket@"+peer, "sync", basket)
			basket.Items.Sync(&theirs.Items)
			return basket, err
		})
		_, err := basket.Items.Put(nil, k.ID(), item)
		return err
	}
}

// Two servers on different nodes exchange their concurrent writes.
func Example_siblingsInAMessage() {
	ctx := context.Background()
	start := func(id, item string) *transport.Kernel {
		k, err := transport.Start(ctx, transport.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true})
		if err != nil {
			log.Fatal(err)
		}
		if _, err := genserver.Start(k, "basket", basketServer(k, item)); err != nil {
			log.Fatal(err)
		}
		return k
	}
	ams, fra := start("ams", "milk"), start("fra", "tea")
	defer ams.Close()
	defer fra.Close()
	if _, err := ams.Connect(ctx, fra.Addr()); err != nil {
		log.Fatal(err)
	}

	fmt.Println(genserver.Call[Basket](ctx, ams, "basket", "pull", "fra"))
	fmt.Println(genserver.Call[Basket](ctx, ams, "basket@fra", "sync", Basket{}))
	// Output:
	// {[ams:1=milk fra:1=tea] {ams:1 fra:1}} <nil>
	// {[ams:1=milk fra:1=tea] {ams:1 fra:1}} <nil>
}
