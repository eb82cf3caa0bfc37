// Package compat places keys exactly as other systems do: libmemcached,
// spymemcached, twemproxy, nginx, gRPC's ring_hash, groupcache, go-redis,
// stathat/consistent, buraksezer/consistent and serialx/hashring.
//
//	nodes := hashring.NodesOf("10.0.0.1:80", "10.0.0.2:80") // as the other system lists them
//	table, err := compat.New(compat.Options{Scheme: compat.Nginx}, nodes...)
//	owner, ok := table.Owner("/index.html")
//
// A Go program can use it to share servers with those systems, or to find a key's old
// owner during a migration to a [hashring.Ring].
//
// [New] builds a [Table] for one [Scheme]. [Shards] and [Selector] plug a Table or
// a Ring into go-redis and gomemcache, without importing either client.
//
// A Table gives the same answers on every platform and in every version of this
// package. It lacks two guarantees of a Ring, because the original systems do: the
// order of the nodes can matter, and adding a node can move keys between the other
// nodes. [Table.Successors] gives each system's failover order, and
// [Selector.SetHealthy] applies it to gomemcache. See
// [Switch from another system].
//
// The package imports the standard library, hashring and cespare/xxhash.
//
// [Switch from another system]: https://github.com/clusterluck/clusterluck/blob/main/docs/how-to/switch-from-another-system.md
package compat
