package replicated_test

import (
	"bytes"
	"context"
	"log"
	"os"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/replicated"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

var (
	storage replicated.Storage // such as the result of boltstore.Open
	store   *replicated.Store
)

func ExampleStore_Init() {
	config, err := service.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	store := replicated.New(storage)
	config.Servers = map[string]func(context.Context, *genserver.Server) error{"kv": store.Init}
	if err := service.Run(context.Background(), config); err != nil {
		log.Fatal(err)
	}
}

// Two callers that add to a cart at once leave two values. The next one merges them, so no item is lost.
func ExampleStore_Put() {
	ctx := context.Background()
	values, version, err := store.Get(ctx, "cart")
	if err != nil {
		log.Fatal(err)
	}
	items := map[string]bool{"tea": true}
	for _, value := range values {
		for item := range bytes.FieldsSeq(value) {
			items[string(item)] = true
		}
	}

	var cart []byte
	for item := range items {
		cart = append(cart, item+" "...)
	}
	if _, err := store.Put(ctx, "cart", version, cart); err != nil {
		log.Fatal(err)
	}
}

// A front end keeps its sessions in the store of other nodes, which delete each one after half an hour.
func ExampleNewClient() {
	ctx := context.Background()
	node, err := membership.Start(ctx, membership.Config{Client: true, Join: []string{"10.0.0.7:7022"}, Cookie: os.Getenv("COOKIE")})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	sessions := replicated.NewClient(node, "kv")
	if err := sessions.SetUntil(ctx, "session:42", []byte("ada"), time.Now().Add(30*time.Minute)); err != nil {
		log.Print(err)
	}
}

func ExampleStore_Keys() {
	ctx := context.Background()
	for key, err := range store.Keys(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		values, _, err := store.Get(ctx, key)
		if err != nil {
			log.Fatal(err)
		}
		log.Printf("%q: %q", key, values)
	}
}
