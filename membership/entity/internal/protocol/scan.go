package protocol

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/clusterluck/clusterluck/membership"
)

var (
	// ErrScanStopped reports that the [Visitor] of a scan has returned false.
	ErrScanStopped = errors.New("scan stopped")

	// ErrScanCut reports the stream of a scan that lacks its end.
	ErrScanCut = errors.New("the stream ended early")
)

// A Visitor receives each key of a scan with its encoded state, and reports whether the scan
// should continue.
type Visitor = func(key string, state []byte) bool

// ScanEnd is the byte that ends the stream of a scan.
const ScanEnd = 0

// AppendScanBatch appends a batch to the stream of a scan.
func AppendScanBatch(dst []byte, b Batch) []byte {
	return AppendString(dst, string(AppendBatch(nil, b)))
}

// ReadScan reads the stream of a scan: batches, each preceded by its length as a uvarint, and then
// [ScanEnd].
func ReadScan(in *bufio.Reader, visit Visitor) error {
	for {
		n, err := binary.ReadUvarint(in)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %v", ErrScanCut, err)
		case n == ScanEnd:
			return nil
		case n > membership.MinBodyMax+BatchBytes:
			// A batch ends with the state that reaches BatchBytes, and one state is smaller than MinBodyMax. Without
			// this check, a corrupt length could cause a huge allocation.
			return fmt.Errorf("invalid batch of %d bytes", n)
		}

		data := make([]byte, n)
		if _, err := io.ReadFull(in, data); err != nil {
			return fmt.Errorf("%w: %v", ErrScanCut, err)
		}
		b, err := ParseBatch(data)
		if err != nil {
			return err
		}
		for _, s := range b.States {
			// An entry without data is a deleted key, which a scan omits.
			if s.Data != "" && !visit(s.Key, []byte(s.Data)) {
				return ErrScanStopped
			}
		}
	}
}
