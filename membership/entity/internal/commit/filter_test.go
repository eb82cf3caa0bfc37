package commit

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestFilterExcludesOnlyCoveredNames(t *testing.T) {
	var f nameFilter
	known := [16]byte{1, 1}
	f.add([]store.Request{{ID: protocol.RequestID{Name: known}}})
	half, all := coverage{through: []byte{0x80}}, coverage{all: true}
	for _, tt := range []struct {
		covered coverage
		name    [16]byte
		want    bool
	}{
		{all, known, false},
		{all, [16]byte{0x90, 2}, true},
		{half, [16]byte{0x70, 2}, true},
		{half, [16]byte{0x90, 2}, false},
		{coverage{}, [16]byte{0, 2}, false},
	} {
		if got := f.excludes(tt.covered, tt.name); got != tt.want {
			t.Errorf("excludes(%+v, %x) = %t", tt.covered, tt.name, got)
		}
	}

	f.names = filterNames
	f.add(nil)
	if f.hasLocked(known) || f.excludes(all, known) || f.current(all).all {
		t.Error("a full filter has kept a name, or the coverage of a key")
	}
}
