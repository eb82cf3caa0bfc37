package textfile

import "bytes"

// Compression returns the compression format of the data that starts with head:
// "gzip", "zstd", "xz", "bzip2", or "" for none of these. It examines at most 10 bytes.
func Compression(head []byte) string {
	at := func(offset int, magic string) bool {
		return bytes.HasPrefix(head[min(offset, len(head)):], []byte(magic))
	}
	switch {
	case at(0, "\x1f\x8b"):
		return "gzip"
	case at(0, "\x28\xb5\x2f\xfd"), at(1, "\x2a\x4d\x18"): // pzstd starts with a skippable frame
		return "zstd"
	case at(0, "\xfd7zXZ\x00"):
		return "xz"
	case at(0, "BZh") && (at(4, "1AY&SY") || at(4, "\x17\x72\x45\x38\x50\x90")): // a block, or the end
		return "bzip2"
	}
	return ""
}
