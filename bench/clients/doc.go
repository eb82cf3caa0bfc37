// Package clients tests the adapters of hashring/compat with go-redis and
// gomemcache. The tests are in this module so that no released module requires
// either client.
//
//	go -C bench test -tags servers ./clients
//
// The tests need Linux, with redis-server and memcached on the PATH. They start
// their own servers on loopback.
package clients
