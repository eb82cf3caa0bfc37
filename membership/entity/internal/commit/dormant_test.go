package commit

import (
	"context"
	"strconv"
	"testing"
	"time"
)

func newRecord(key string, size int, stopped time.Time) *dormantRecord {
	return &dormantRecord{State: make([]byte, size), key: key, stopped: stopped, epoch: context.Background()}
}

func TestDormantRecordsStayWithinTheirLimit(t *testing.T) {
	for _, size := range []int{1, 1000, maxDormantRecordBytes / 2} {
		var d dormantRecords
		count, now := 2*maxDormantBytes/(size+dormantOverhead), time.Now()
		for i := range count {
			d.add(newRecord(strconv.Itoa(i), size, now))
			if d.bytes > maxDormantBytes {
				t.Fatalf("%d records of %d bytes take %d bytes", i+1, size, d.bytes)
			}
		}
		if d.bytes < maxDormantBytes-maxDormantRecordBytes {
			t.Errorf("records of %d bytes use only %d bytes", size, d.bytes)
		}
		if d.take("0") != nil || d.take(strconv.Itoa(count-1)) == nil {
			t.Errorf("records of %d bytes were not dropped oldest first", size)
		}
		for i := range count {
			d.take(strconv.Itoa(i))
		}
		if d.bytes != 0 || d.order.Len() != 0 {
			t.Errorf("%d bytes in %d records remain", d.bytes, d.order.Len())
		}
	}
}

func TestDormantRecordsDropUselessOnes(t *testing.T) {
	var d dormantRecords
	now := time.Now()
	d.add(newRecord("old", 1, now.Add(-maxDormantAge)))
	d.add(newRecord("grown", 1, now))
	d.add(newRecord("grown", maxDormantRecordBytes, now))
	d.add(newRecord("kept", 1, now))
	if len(d.byKey) != 1 || d.take("kept") == nil {
		t.Errorf("got records %v, want only that of the key \"kept\"", d.byKey)
	}
}
