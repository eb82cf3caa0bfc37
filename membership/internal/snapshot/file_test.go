package snapshot_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/snapshot"
)

// Released nodes have stored files in this layout, so any change needs a new format
// version.
func TestFileLayout(t *testing.T) {
	const want = "cluckmem" + // magic
		"\x00\x00\x00\x01" + // version
		"\x00\x00\x00\x00\x00\x00\x00\x07" + // sequence
		"\x00\x00\x00\x00\x00\x00\x00\x09" + // length
		"\xe3\x06\x92\x83" + // CRC32C of the state: the standard check value
		"\x61\xec\xeb\xf2" + // CRC32C of the preceding header
		"123456789"
	if got := snapshot.AppendFile(nil, 1, 7, []byte("123456789")); string(got) != want {
		t.Errorf("file is %q, want %q", got, want)
	}
}

func TestParseFileDescribesDamage(t *testing.T) {
	whole := snapshot.AppendFile(nil, 1, 7, []byte("the state"))
	edit := func(at int, b byte) []byte {
		file := bytes.Clone(whole)
		file[at] = b
		return file
	}
	tests := []struct {
		name   string
		file   []byte
		offset int64
		seq    uint64
		want   string
	}{
		{"empty", nil, 0, 0, "damaged at byte 0: truncated header"},
		{"cut in the header", whole[:20], 20, 0, "damaged at byte 20: truncated header"},
		{"cut in the state", whole[:40], 40, 7, "damaged at byte 40: truncated by 5 bytes"},
		{"longer than it says", append(bytes.Clone(whole), 0, 0), 45, 7, "damaged at byte 45: 2 trailing bytes"},
		{"of another program", []byte("clue\n"), 3, 0, "damaged at byte 3: not a node state file"},
		{"header altered", edit(19, 8), 8, 0, "damaged at byte 8: header checksum mismatch"},
		{"state altered", edit(44, 'E'), 36, 7, "damaged at byte 36: state checksum mismatch"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			seq, state, err := snapshot.ParseFile(tt.file)
			var damage *snapshot.DamageError
			if !errors.As(err, &damage) || damage.Offset != tt.offset || err.Error() != tt.want {
				t.Errorf("error %q, want %q", err, tt.want)
			}
			if seq != tt.seq || state != nil {
				t.Errorf("state %q of sequence %d, want none of %d", state, seq, tt.seq)
			}
		})
	}
}

// FuzzParseFile checks that an accepted file is exactly the encoding of its state.
// Otherwise two files could hold the same state, and some byte would be covered by no
// check.
func FuzzParseFile(f *testing.F) {
	whole := snapshot.AppendFile(nil, 1, 7, []byte("the state"))
	f.Add([]byte(nil))
	f.Add(whole)
	f.Add(snapshot.AppendFile(nil, snapshot.Version, 0, nil))
	f.Add(whole[:len(whole)-1])                        // truncated
	f.Add(append(bytes.Clone(whole), 0))               // with a trailing byte
	f.Add(append(whole[:20:20], whole[headerEnd:]...)) // with half of the header missing

	f.Fuzz(func(t *testing.T, file []byte) {
		seq, state, err := snapshot.ParseFile(file)
		if err != nil {
			return
		}
		if again := snapshot.AppendFile(nil, uint32(file[11]), seq, state); !bytes.Equal(again, file) {
			t.Fatalf("accepted %x, which is %x", file, again)
		}
	})
}

const headerEnd = 36
