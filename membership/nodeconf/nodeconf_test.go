package nodeconf

import (
	"strings"
	"testing"
)

func TestSeedsOfMeet(t *testing.T) {
	for text, want := range map[string][2]string{
		"10.0.0.7:7022":        {"", "10.0.0.7:7022"},
		"b@10.0.0.7:7022":      {"b", "10.0.0.7:7022"},
		"me@home@[::1]:7022":   {"me@home", "[::1]:7022"},
		"dns+srv:db.example":   {"", "srv:db.example"},
		"srv:_x._tcp.example":  {"", "srv:_x._tcp.example"},
		"headless.pods.x:7022": {"", "headless.pods.x:7022"},
	} {
		if id, where := Seed(text); id != want[0] || where != want[1] {
			t.Errorf("%q is %q at %q, want %q", text, id, where, want)
		}
	}
}

// FuzzParseSecrets checks that no secret is blank, a comment or more than one line, and that
// each occurs in the file.
func FuzzParseSecrets(f *testing.F) {
	f.Add("\ufeff # comment\r\nsecret\r\n") // written on Windows
	f.Add("a\r#b\n\x00#c")                  // mixed line endings
	f.Add("\xff\xfe#\x00")                  // UTF-16
	f.Fuzz(func(t *testing.T, text string) {
		secrets, err := parseSecrets([]byte(text))
		if (err == nil) != (len(secrets) > 0) {
			t.Fatalf("secrets %q with error %v", secrets, err)
		}
		if decoded, _, err := decode([]byte(text)); err == nil {
			text = decoded
		}
		for _, s := range secrets {
			if s == "" || s[0] == '#' || s != strings.TrimSpace(s) || strings.HasPrefix(s, "\ufeff") ||
				strings.Contains(s, "\n") || !strings.Contains(text, s) {
				t.Fatalf("secret %q", s)
			}
		}
	})
}
