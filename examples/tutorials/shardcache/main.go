// Command shardcache fills a sharded cache, changes its servers, and counts the hits.
package main

import (
	"flag"
	"fmt"
	"log"
	"maps"
	"slices"
)

const keys = 10_000

func main() {
	add := flag.String("add", "", "server to add")
	weight := flag.Int("weight", 1, "weight of the added server")
	remove := flag.String("remove", "", "server to remove")
	replicas := flag.Int("replicas", 1, "number of servers that store each key")
	flag.Parse()

	cache := NewCache(*replicas)
	for _, id := range []string{"cache-1", "cache-2", "cache-3"} {
		if err := cache.AddServer(id, 1); err != nil {
			log.Fatal(err)
		}
	}
	for i := range keys {
		cache.Set(fmt.Sprint("user:", i), "profile")
	}

	if *add != "" {
		if err := cache.AddServer(*add, *weight); err != nil {
			log.Fatal(err)
		}
	}
	if *remove != "" && !cache.RemoveServer(*remove) {
		log.Fatalf("unknown server %q", *remove)
	}
	report(cache)
}

// report reads every key, and prints each server's keys and misses.
func report(cache *Cache) {
	owned, missed := make(map[string]int), make(map[string]int)
	hits := 0
	for i := range keys {
		key := fmt.Sprint("user:", i)
		id, _ := cache.ring.Owner(key)
		owned[id]++
		if _, hit := cache.Get(key); hit {
			hits++
		} else {
			missed[id]++
		}
	}
	for _, id := range slices.Sorted(maps.Keys(owned)) {
		fmt.Printf("%s owns %d keys, %d misses\n", id, owned[id], missed[id])
	}
	fmt.Printf("hit rate %.1f%%\n", 100*float64(hits)/keys)
}
