package keys

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// parseMonitor reads a line of Redis MONITOR output:
//
//	1741003200.000100 [0 127.0.0.1:50000] "get" "user:1"
//
// The client may also be lua, unix:PATH or a bracketed IPv6 address.
func parseMonitor(line string) (at time.Time, args []string, why *lineError) {
	stamp, rest, ok := strings.Cut(strings.TrimPrefix(line, "+"), " [")
	end := strings.Index(rest, `] "`)
	if ok = ok && end >= 0 && strings.Contains(stamp, "."); ok {
		at, ok = (&timeParser{numeric: true}).number(stamp)
	}
	if !ok {
		return at, nil, skip("not a Redis MONITOR line")
	}
	for rest = strings.TrimSpace(rest[end+1:]); rest != ""; rest = strings.TrimPrefix(rest, " ") {
		// Redis writes only escapes that Go string literals have too.
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil || quoted[0] != '"' || !utf8.ValidString(quoted) {
			return at, nil, skipf("invalid quoted argument", "%s", textfile.Excerpt(rest))
		}
		arg, _ := strconv.Unquote(quoted) // checked by QuotedPrefix
		args, rest = append(args, arg), rest[len(quoted):]
	}
	return at, args, nil
}

// redisRecords returns a record for each key that the command on line names.
func redisRecords(dst []Record, line []byte) ([]Record, *lineError) {
	if string(line) == "OK" || string(line) == "+OK" { // the reply to MONITOR itself
		return dst, nil
	}
	at, args, why := parseMonitor(string(line))
	if why != nil {
		return dst, why
	}
	for _, key := range redisKeys(strings.ToLower(args[0]), args[1:]) {
		if key != "" {
			dst = append(dst, Record{Key: []byte(key), Time: at})
		}
	}
	if len(dst) == 0 {
		return dst, skip(reasonKeyless)
	}
	return dst, nil
}

const reasonKeyless = "command without a key"

// redisKeys returns the keys among the arguments of a command. The key of an
// unlisted command, such as a module's, is its first argument. Destinations in
// options, as in SORT ... STORE, are not counted.
func redisKeys(command string, args []string) []string {
	span := func(from, to int) []string { return args[min(from, len(args)):min(max(from, to), len(args))] }
	counted := func(i int) []string { // args[i] is the number of keys that follow
		n, _ := strconv.Atoi(strings.Join(span(i, i+1), ""))
		return span(i+1, i+1+min(n, len(args)))
	}
	every := func(step int) (keys []string) {
		for group := range slices.Chunk(args, step) {
			keys = append(keys, group[0])
		}
		return keys
	}
	after := func(word string) []string {
		if i := slices.IndexFunc(args, func(s string) bool { return strings.EqualFold(s, word) }); i >= 0 {
			return args[i+1:]
		}
		return nil
	}
	switch command {
	case "acl", "asking", "auth", "bgrewriteaof", "bgsave", "client", "cluster", "command", "config", "dbsize", "debug",
		"discard", "echo", "exec", "failover", "flushall", "flushdb", "function", "hello", "info", "keys", "lastsave",
		"latency", "lolwut", "module", "monitor", "multi", "ping", "psubscribe", "psync", "publish", "pubsub",
		"punsubscribe", "quit", "randomkey", "readonly", "readwrite", "replconf", "replicaof", "reset", "role", "save",
		"scan", "script", "select", "sentinel", "shutdown", "slaveof", "slowlog", "spublish", "ssubscribe", "subscribe",
		"sunsubscribe", "swapdb", "sync", "time", "unsubscribe", "unwatch", "wait", "waitaof":
		return nil
	case "del", "exists", "mget", "pfcount", "pfmerge", "sdiff", "sdiffstore", "sinter", "sinterstore", "sunion",
		"sunionstore", "touch", "unlink", "watch":
		return args
	case "mset", "msetnx":
		return every(2)
	case "json.mset":
		return every(3)
	case "blmove", "brpoplpush", "copy", "geosearchstore", "lcs", "lmove", "rename", "renamenx", "rpoplpush", "smove", "zrangestore":
		return span(0, 2)
	case "blpop", "brpop", "bzpopmax", "bzpopmin", "json.mget":
		return span(0, len(args)-1)
	case "bitop":
		return span(1, len(args))
	case "memory", "object", "xgroup", "xinfo":
		return span(1, 2)
	case "lmpop", "sintercard", "zdiff", "zinter", "zintercard", "zmpop", "zunion":
		return counted(0)
	case "blmpop", "bzmpop", "eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro":
		return counted(1)
	case "zdiffstore", "zinterstore", "zunionstore":
		return slices.Concat(span(0, 1), counted(1))
	case "xread", "xreadgroup":
		streams := after("streams") // keys, then as many IDs
		return streams[:len(streams)/2]
	case "migrate":
		return slices.Concat(span(2, 3), after("keys"))
	}
	return span(0, 1)
}
