package transport

import "testing"

func TestListenAddressKeepsItsZone(t *testing.T) {
	for _, tt := range []struct{ listens, configured, want string }{
		{"[fe80::1]:4711", "[fe80::1%eth0]:0", "[fe80::1%eth0]:4711"},
		{"[fe80::1%eth0]:7022", "[fe80::1%eth0]:7022", "[fe80::1%eth0]:7022"},
		{"[::]:7022", ":7022", "[::]:7022"},
		{"a:7022", "a:7022", "a:7022"},
	} {
		if got := withZone(tt.listens, tt.configured); got != tt.want {
			t.Errorf("withZone(%q, %q) = %q, want %q", tt.listens, tt.configured, got, tt.want)
		}
	}
}
