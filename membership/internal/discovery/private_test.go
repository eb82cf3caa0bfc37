package discovery

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPrivateNeverChoosesAPublicAddress(t *testing.T) {
	for sources, want := range map[string]string{
		"":                        "127.0.0.1",
		"10.1.2.3 fd00::1":        "10.1.2.3",
		"172.17.0.2":              "172.17.0.2",
		"100.96.0.7":              "100.96.0.7",
		"100.128.0.7":             "127.0.0.1",
		"203.0.113.5 fd00::1":     "fd00::1",
		"203.0.113.5 2001:db8::5": "127.0.0.1",
		"169.254.8.1 fe80::1":     "127.0.0.1",
	} {
		var list []netip.Addr
		for text := range strings.FieldsSeq(sources) {
			list = append(list, netip.MustParseAddr(text))
		}
		if got := choosePrivate(list).String(); got != want {
			t.Errorf("with the sources %q, got %s, want %s", sources, got, want)
		}
	}
}
