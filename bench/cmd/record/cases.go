package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"strconv"

	"github.com/clusterluck/clusterluck/internal/golden"
)

// address is the format of most node IDs. It avoids 127.0.0.1, where other
// servers may use the same ports.
const address = "127.0.77.%d:25001"

// uneven includes a weight so small that ketama gives its server no points.
var uneven = []int{3, 1, 70, 200, 11, 25, 2}

func libmemcachedCases() []golden.Case {
	cs := append(ketamaCases(),
		golden.Case{Name: "host names", Nodes: append(names("cache%d.example:11211", 3), names("Cache%d.example:11212", 3)...)},
		golden.Case{Name: "equal weights of 2", Nodes: names(address, 5), Weights: []int{2, 2, 2, 2, 2}},
		golden.Case{Name: "last weight of 2", Nodes: names(address, 5), Weights: []int{1, 1, 1, 1, 2}},
		golden.Case{Name: "100 equal", Nodes: names(address, 100)},
	)
	// These two share a point under the one-at-a-time hash.
	return append(cs, ties("one-at-a-time tie", "127.0.79.212:25001", "127.0.81.79:25001")...)
}

func spymemcachedCases() []golden.Case {
	cs := append(ketamaCases(), golden.Case{Name: "host names", Nodes: names("cache%[1]d.example/127.0.77.%[1]d:11211", 5)})
	for i := range cs {
		cs[i].Weighted = cs[i].Weights != nil
	}
	return append(cs, with("weighted", golden.Options{Weighted: true}, equal(address))...)
}

func twemproxyCases() []golden.Case {
	five := []golden.Case{{Name: "5 equal", Nodes: names(address, 5)}}
	cs := append(ketamaCases(),
		golden.Case{Name: "aliases", Nodes: names("shard%d", 7), Addrs: names(address, 7), Weights: uneven},
		golden.Case{Name: "aliases on port 11211", Nodes: names("shard%d", 5), Addrs: names("127.0.77.%d:11211", 5)},
		// twemproxy does not strip the port from an alias, so the ID repeats it.
		golden.Case{Name: "aliases that end in :11211", Nodes: names("shard%d:11211:11211", 5), Addrs: names(address, 5)},
		// The path must be absolute, and the same in every run. The name keeps a colon.
		golden.Case{Name: "sockets", Nodes: names("/proc/self/cwd/%d.sock:", 5)},
	)
	// These show that the shorter name wins a tie, and then the bytewise smaller one.
	for _, c := range append(ties("same length, tie", "s272", "s705"), ties("different lengths, tie", "s984", "s1463")...) {
		c.Addrs = names(address, 2)
		cs = append(cs, c)
	}
	cs = append(cs, with("md5", golden.Options{Hash: "md5"}, ketamaCases())...)
	cs = append(cs, with("tag {}", golden.Options{Tag: "{}"}, five)...)
	cs = append(cs, with("tag $$", golden.Options{Tag: "$$"}, five)...)
	return append(cs, with("md5, tag {}", golden.Options{Hash: "md5", Tag: "{}"}, five)...)
}

// ketamaCases returns the cases that the ketama family shares.
func ketamaCases() []golden.Case {
	cs := append(equal(address),
		golden.Case{Name: "uneven weights", Nodes: names(address, 7), Weights: uneven},
		golden.Case{Name: "port 11211", Nodes: names("127.0.77.%d:11211", 5)},
		special("keys on points", names(address, 5), labels("%s-%d", names(address, 5))...),
		special("empty key", names(address, 7), ""),
	)
	return append(cs, ties("tie", "127.0.0.50:25001", "127.0.1.130:25001")...)
}

func nginxCases() []golden.Case {
	cs := append(equal(address),
		golden.Case{Name: "uneven weights", Nodes: names(address, 7), Weights: uneven},
		golden.Case{Name: "port 11211", Nodes: names("127.0.77.%d:11211", 5)},
		golden.Case{Name: "missing ports", Nodes: append(names("127.0.77.%d", 3), names("127.0.78.%d:80", 2)...)},
		golden.Case{Name: "sockets", Nodes: append(names("unix:%d.sock", 3), "unix:a:80", "UNIX:b.sock")},
		special("keys on points", names(address, 5), nginxPointKeys(names(address, 5))...),
		special("empty key", names(address, 5), ""),
	)
	return append(cs, ties("tie", "127.0.77.104:25001", "127.0.78.27:25001")...)
}

// nginxPointKeys searches for keys that hash to points of the servers. Nginx's
// own labels contain zero bytes, which a header cannot carry.
func nginxPointKeys(servers []string) (keys []string) {
	points := map[uint32]bool{}
	for _, s := range servers {
		host, port, _ := net.SplitHostPort(s)
		var p uint32
		for range 160 {
			p = crc32.ChecksumIEEE(binary.LittleEndian.AppendUint32([]byte(host+"\x00"+port), p))
			points[p] = true
		}
	}
	var key []byte
	for i := int64(0); len(keys) < 4; i++ {
		if key = strconv.AppendInt(key[:0], i, 10); points[crc32.ChecksumIEEE(key)] {
			keys = append(keys, string(key))
		}
	}
	return keys
}

func grpcCases() []golden.Case {
	weighted := []golden.Case{{Name: "uneven weights", Nodes: names(address, 7), Weights: uneven}}
	cs := append(equal(address), weighted[0],
		golden.Case{Name: "weights beyond the maximum size", Nodes: names(address, 4), Weights: []int{5000, 1, 3000, 7}},
		golden.Case{Name: "port 11211", Nodes: names("127.0.77.%d:11211", 5)},
		golden.Case{Name: "hash keys", Nodes: []string{"pod-9", "pod-10", "Pod-2", "a", "pod-1"}, Addrs: names(address, 5)},
		special("keys on points", names(address, 5), labels("%s_%d", names(address, 5))...),
		special("empty key", names(address, 7), ""),
	)
	cs = append(cs, with("sizes 10 to 40", golden.Options{MinSize: 10, MaxSize: 40}, append(equal(address), weighted...))...)
	cs = append(cs, with("minimum 3000", golden.Options{MinSize: 3000}, weighted)...)
	cs = append(cs, with("maximum 1100", golden.Options{MaxSize: 1100}, weighted)...)
	for i := range cs {
		cs[i].ASCII = true // gRPC rejects other header values
	}
	return cs
}

// crcCases returns the cases of groupcache and stathat.
func crcCases() []golden.Case {
	const url = "http://10.0.0.%d:8080"
	cs := append(equal(url),
		golden.Case{Name: "port 11211", Nodes: names("10.0.0.%d:11211", 5)},
		golden.Case{Name: "many ties", Nodes: names("%d", 120)},
		special("keys on points", names(url, 5), labels("%[2]d%[1]s", names(url, 5))...),
		special("empty key", names(url, 7), ""),
	)
	cs = append(cs, ties("tie", "1", "11")...)
	cs = append(cs, with("1 point", golden.Options{Points: 1}, equal(url)[1:2])...)
	return append(cs, with("160 points", golden.Options{Points: 160}, equal(url)[1:2])...)
}

func serialxCases() []golden.Case {
	return append(equal(address),
		golden.Case{Name: "uneven weights", Nodes: names(address, 7), Weights: uneven},
		special("keys on points", names(address, 5), labels("%s-%d", names(address, 5))...),
		special("empty key", names(address, 7), ""),
	)
}

func goRedisCases() []golden.Case {
	return append(equal("shard%d"),
		golden.Case{Name: "port 11211", Nodes: names("10.0.0.%d:11211", 5)},
		// A key that equals a name scores zero on that shard.
		special("keys that equal names", names("shard%d", 5), names("shard%d", 5)...),
		special("empty key and tags", names("shard%d", 7), "", "{}", "{", "}", "{a}", "a", "{}a{b}", "{{a}}"),
	)
}

// equal returns clusters of equal servers. At 25 and 61, ketama's float32
// arithmetic gives a server 39 labels instead of 40.
func equal(format string) (cs []golden.Case) {
	for _, n := range []int{1, 5, 25, 61} {
		cs = append(cs, golden.Case{Name: fmt.Sprint(n, " equal"), Nodes: names(format, n)})
	}
	return cs
}

// ties returns both orders of two servers that share a point.
func ties(name, a, b string) []golden.Case {
	return []golden.Case{{Name: name, Nodes: []string{a, b}}, {Name: name + ", reversed", Nodes: []string{b, a}}}
}

// special returns a case that also asks for the given keys.
func special(name string, nodes []string, keys ...string) golden.Case {
	c := golden.Case{Name: name, Nodes: nodes, Owners: map[string]int{}}
	for _, k := range keys {
		c.Owners[k] = -1
	}
	return c
}

// with returns copies of the cases under other options.
func with(name string, o golden.Options, cases []golden.Case) (cs []golden.Case) {
	for _, c := range cases {
		c.Name, c.Options = name+", "+c.Name, o
		cs = append(cs, c)
	}
	return cs
}

// names formats the numbers from 1 to n.
func names(format string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf(format, i+1))
	}
	return ids
}

// labels returns the first two labels of each node. As keys, they hash exactly
// to points if the scheme hashes keys and labels alike.
func labels(format string, nodes []string) (keys []string) {
	for _, id := range nodes {
		keys = append(keys, fmt.Sprintf(format, id, 0), fmt.Sprintf(format, id, 1))
	}
	return keys
}
