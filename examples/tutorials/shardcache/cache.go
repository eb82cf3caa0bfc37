package main

import "github.com/clusterluck/clusterluck/hashring"

// A Cache spreads its keys over several servers. Each server is a map here, where a real
// cache would have a connection. A Cache is not safe for concurrent use.
type Cache struct {
	ring     hashring.Ring
	servers  map[string]map[string]string // by server ID
	replicas int
}

// NewCache returns a cache with no servers that stores each key on that many replicas.
func NewCache(replicas int) *Cache {
	return &Cache{servers: make(map[string]map[string]string), replicas: replicas}
}

// AddServer adds an empty server, whose share of the keys is proportional to its weight.
func (c *Cache) AddServer(id string, weight int) error {
	if err := c.ring.Add(hashring.Node{ID: id, Weight: weight}); err != nil {
		return err
	}
	c.servers[id] = make(map[string]string)
	return nil
}

// RemoveServer drops a server and its values, and reports whether it existed.
func (c *Cache) RemoveServer(id string) bool {
	delete(c.servers, id)
	return c.ring.Remove(id)
}

// Set stores a value on the key's owner and on its other replicas.
func (c *Cache) Set(key, value string) {
	for _, id := range c.ring.Owners(key, c.replicas) {
		c.servers[id][key] = value
	}
}

// Get looks a key up on its owner.
func (c *Cache) Get(key string) (value string, hit bool) {
	id, ok := c.ring.Owner(key)
	if !ok {
		return "", false // the ring is empty
	}
	value, hit = c.servers[id][key]
	return value, hit
}
