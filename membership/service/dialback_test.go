package service

import "testing"

func TestIsUndialable(t *testing.T) {
	for _, tt := range []struct {
		name              string
		refusals, replies int
		want              bool
	}{
		{"all have dialed", 0, 3, false},
		{"the only other replica failed", 1, 1, true},
		{"one failed where another succeeded", 1, 2, false},
		{"all failed", 2, 2, true},
		{"only neighbors behind the same NAT succeeded", 2, 5, true},
	} {
		if got := isUndialable(tt.refusals, tt.replies); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
