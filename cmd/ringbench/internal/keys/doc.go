// Package keys reads or generates the keys that ringbench places. Keys come from
// files or standard input in several formats, from generators, or from the bundled
// data.
//
// [Parse] parses a spec such as "zipf:n=1e6,s=0.99" or "file:access.log.gz" and
// returns a [Source]. [Source.Each] streams its records in constant memory.
// [Source.Load] loads them into a [Set], a multiset in input order that stores each
// distinct key once, with its count. [Source.Tally] counts any number of distinct
// keys, without their order.
//
// Files are decompressed and decoded to UTF-8 first. Without a [Format], logs are
// detected; [Source.Summary] reports the choice, and [Source.Notes] any ambiguity.
//
// A line without a key is skipped, and [Skips] records the reason. Input without
// any key is an error.
//
// A generator's output depends only on its spec and seed, and is the same in every
// run and on every platform. The exception is zipf, which uses exp and log. Their
// last bit may differ between architectures, which affects about one draw in 10^10.
//
// A Source is not safe for concurrent use. A Set is immutable once loaded, and is
// safe for concurrent use.
package keys
