package hostmeta_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
)

// Nodes of different releases read each other's announcements.
func TestPackedEncodingIsStable(t *testing.T) {
	instances := map[string]string{"cart": "0123456789001.m", "shopping-cart": "0123456789002.sABCDEFGH", "lot": "0123456789003.m"}
	meta := map[string]string{hostmeta.PackedKey: hostmeta.Pack(instances)}
	if got, want := meta[hostmeta.PackedKey], "0123456789 .m,cart001,lot003 .sABCDEFGH,sh#lWjYu002"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, kind := range []string{"cart", "shopping-cart", "lot", "car", "shopping-list"} {
		if got := hostmeta.Instance(meta, kind); got != instances[kind] {
			t.Errorf("Instance(%q) = %q, want %q", kind, got, instances[kind])
		}
	}
}

// Every kind that a value lists has an instance.
func FuzzKinds(f *testing.F) {
	f.Add("0123456789 .m,cart001,lot003")
	f.Add(" ,,a, ") // empty parts
	f.Fuzz(func(t *testing.T, packed string) {
		meta := map[string]string{hostmeta.PackedKey: packed}
		for _, kind := range hostmeta.Kinds(meta) {
			if hostmeta.Label(kind) == kind && hostmeta.Instance(meta, kind) == "" {
				t.Fatalf("%q lists the kind %q without an instance", packed, kind)
			}
		}
	})
}
