package pebblestore

// A log of Pebble is a series of chunks. A batch is one full chunk, or a first, any middle and a last one.
//
//	chunk: CRC (4 bytes), size of the payload (2), type (1), number of the log (4), synced offset (8), payload
//
// The first log of a database has an older format, without the synced offset.

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math/bits"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/record"
)

const (
	shortHeader, longHeader = 11, 19
	logBlock                = 32 << 10 // no chunk spans two blocks, and zeros fill the end of one that has no room for a header

	// The types with a long header follow those with a short one, in the same order.
	fullChunk, firstChunk, lastChunk = 5, 6, 8
	chunkTypes                       = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// stateKey is the key under which the store keeps its state. Each batch records the checksum of its current value
// in the log, so that a salvage can tell whether a lost batch has changed it.
const stateKey = "state"

// stateSum returns the checksum of a state. It is empty for none.
func stateSum(state []byte) []byte {
	if state == nil {
		return []byte{}
	}
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(state, castagnoli))
}

// stateSumIn returns the checksum that a batch has recorded, if any.
func stateSumIn(batch []byte) []byte {
	entries := batchrepr.Read(batch)
	if kind, data, _, ok, _ := entries.Next(); ok && kind == pebble.InternalKeyKindLogData {
		return data
	}
	return nil
}

func logNumber(name string) (number uint64, isLog bool) {
	digits, isLog := strings.CutSuffix(name, ".log")
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, isLog && err == nil
}

// checkLastLog fails if the last log has an intact batch after damage. Each batch is synced before the next, so that
// is no torn write, although Pebble would take it for one, and drop the rest.
func checkLastLog(dir string) error {
	entries, _ := os.ReadDir(dir) // opening the database creates it, or reports the fault
	var name string
	var last uint64
	for _, e := range entries {
		if number, isLog := logNumber(e.Name()); isLog && number >= last {
			name, last = e.Name(), number
		}
	}
	if name == "" {
		return nil
	}

	data, err := readSkippingBadSectors(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	clear(data[:firstGap(data, uint32(last))])
	for range intactBatches(data, uint32(last)) {
		return fmt.Errorf("the file %q has an unreadable batch%.0w", name, errDamaged)
	}
	return nil
}

// firstGap returns the position at which the intact chunks at the start of a log end.
func firstGap(data []byte, number uint32) (at int) {
	for at < len(data) {
		room := logBlock - at%logBlock
		_, _, size := parseChunk(data[at:min(at+room, len(data))], number)
		if size == 0 && room >= longHeader {
			return at
		}
		at += cmp.Or(size, room)
	}
	return len(data)
}

// repairLog copies the intact batches of a log into a new one, and returns the last.
func repairLog(source, target string, number uint64) (last []byte, err error) {
	data, err := readSkippingBadSectors(source)
	if err != nil {
		return nil, err
	}
	f, err := os.Create(target)
	if err != nil {
		return nil, err
	}

	w := record.NewWriter(f)
	for last = range intactBatches(data, uint32(number)) {
		if _, err = w.WriteRecord(last); err != nil {
			break
		}
	}
	return bytes.Clone(last), errors.Join(err, w.Close(), f.Close())
}

// readSkippingBadSectors returns the content of a file, with zeros for the parts that the device cannot read.
func readSkippingBadSectors(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}

	const sector = 4096
	data := make([]byte, size)
	for at := 0; at < len(data); {
		n, err := f.ReadAt(data[at:], int64(at))
		if err != nil && !badSector(err) {
			return nil, err
		}
		at = (at+n)/sector*sector + sector
	}
	return data, nil
}

// intactBatches yields the batches of a log whose chunks are all intact. Pebble's reader ends at the first damage.
func intactBatches(data []byte, number uint32) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var batch []byte // nil unless its first chunk has been read, and nothing was skipped since
		for at := 0; at < len(data); {
			// A log consists of blocks, and a batch of one or more chunks. No chunk crosses the end of a block.
			room := logBlock - at%logBlock
			kind, payload, size := parseChunk(data[at:min(at+room, len(data))], number)

			// No valid chunk starts here, so try the next byte. The end of a block that is too short for a header is
			// only padding. Anything else is damage, and the batch in progress has lost a chunk.
			if size == 0 {
				if room >= longHeader {
					batch = nil
				}
				at++
				continue
			}

			at += size
			if kind == fullChunk || kind == firstChunk {
				batch = []byte{}
			}

			// The start of this chunk's batch was lost.
			if batch == nil {
				continue
			}
			batch = append(batch, payload...)
			if kind == fullChunk || kind == lastChunk {
				if !yield(batch) {
					return
				}
				batch = nil
			}
		}
	}
}

// parseChunk returns the chunk at the start of data, or the size 0. A recycled file also has the chunks of earlier logs.
func parseChunk(data []byte, number uint32) (kind byte, payload []byte, size int) {
	if len(data) < shortHeader || binary.LittleEndian.Uint32(data[7:]) != number {
		return 0, nil, 0
	}
	kind, header := data[6], shortHeader
	if kind > lastChunk {
		kind, header = kind-chunkTypes, longHeader
	}
	size = header + int(binary.LittleEndian.Uint16(data[4:]))
	if kind < fullChunk || kind > lastChunk || size > len(data) {
		return 0, nil, 0
	}

	if masked(crc32.Checksum(data[6:size], castagnoli)) != binary.LittleEndian.Uint32(data) {
		return 0, nil, 0
	}
	return kind, data[header:size], size
}

// masked returns a CRC in the form in which LevelDB stores it.
func masked(crc uint32) uint32 { return bits.RotateLeft32(crc, -15) + 0xa282ead8 }
