package boltstore

// A log is a series of frames, one for each Write. The numbers of the frames are consecutive, and the sequence of
// the file's bucket is that of the last frame that the file includes. Integers are big-endian, and CRCs are CRC-32C.
//
//	header: number (8 bytes), size of the entries (4), their CRC (4), CRC of the store's state (4), CRC of the header (4)
//	entry:  size of the key (varint), size of the value plus 1 or else 0 for a deletion (varint), key, value

import (
	"encoding/binary"
	"hash/crc32"
	"iter"

	bolt "go.etcd.io/bbolt"
)

const frameHeader = 24

// maxFrames exceeds the number of frames that the logs can hold. Each run starts at a random number, so a frame
// that is further from the file's sequence belongs to another run or another file.
const maxFrames = 1 << 24

// hasLogs is a bit of the numbers. If the file's sequence has it, the file lacks writes without its logs. The versions
// that do not know the bit replay such frames as any others, and then clear it, because their own numbers lack it.
const hasLogs = 1 << 63

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// A frame is one batch.
type frame struct {
	number   uint64
	stateSum uint32 // the checksum of the value of stateKey after the batch
	entries  []byte
}

// encodeFrame returns a frame with its header. The size is an estimate for the entries.
func encodeFrame(number uint64, stateSum uint32, batch map[string][]byte, size int) []byte {
	data := make([]byte, frameHeader, frameHeader+size)
	for key, value := range batch {
		valueSize := uint64(0)
		if value != nil {
			valueSize = uint64(len(value)) + 1
		}
		data = binary.AppendUvarint(data, uint64(len(key)))
		data = binary.AppendUvarint(data, valueSize)
		data = append(append(data, key...), value...)
	}

	binary.BigEndian.PutUint64(data, number)
	binary.BigEndian.PutUint32(data[8:], uint32(len(data)-frameHeader))
	binary.BigEndian.PutUint32(data[12:], checksum(data[frameHeader:]))
	binary.BigEndian.PutUint32(data[16:], stateSum)
	binary.BigEndian.PutUint32(data[20:], checksum(data[:20]))
	return data
}

// findFrames returns the intact frames of a log that follow the given number. It tries each position, because
// damage may have changed the size of a frame.
func findFrames(data []byte, after uint64) (frames []frame) {
	for len(data) >= frameHeader {
		number := binary.BigEndian.Uint64(data)
		if number <= after || number-after > maxFrames || checksum(data[:20]) != binary.BigEndian.Uint32(data[20:]) {
			data = data[1:]
			continue
		}

		size, rest := uint64(binary.BigEndian.Uint32(data[8:])), data[frameHeader:]
		if size <= uint64(len(rest)) && checksum(rest[:size]) == binary.BigEndian.Uint32(data[12:]) {
			frames = append(frames, frame{number, binary.BigEndian.Uint32(data[16:]), rest[:size]})
			rest = rest[size:]
		}
		data = rest
	}
	return frames
}

// parseEntries yields the keys and values of a frame, up to the first invalid entry. The value of a deletion is nil.
func parseEntries(data []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for {
			// An entry starts with the size of its key and the size of its value. The value's size is stored as its
			// length plus 1, so that 0 can stand for a deletion.
			keySize, n := binary.Uvarint(data)
			if n <= 0 || !validKeySize(keySize) {
				return
			}
			valueSize, m := binary.Uvarint(data[n:])
			if m <= 0 {
				return
			}
			data = data[n+m:]

			// The key and the value must fit in the remaining data.
			if keySize > uint64(len(data)) || valueSize > uint64(len(data))-keySize+1 {
				return
			}

			var key, value []byte
			key, data = data[:keySize:keySize], data[keySize:]
			if valueSize > 0 {
				value, data = data[:valueSize-1:valueSize-1], data[valueSize-1:]
			}
			if !yield(key, value) {
				return
			}
		}
	}
}

func validKeySize(size uint64) bool { return size > 0 && size <= bolt.MaxKeySize }
