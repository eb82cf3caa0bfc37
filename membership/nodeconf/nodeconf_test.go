package nodeconf

import (
	"slices"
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

func TestAdvertise(t *testing.T) {
	for text, want := range map[string]string{
		"db.example":       "db.example:0",
		"[::1]:7022":       "[::1]:7022",
		"10.0.9.0/24":      "10.0.9.0/24:0",
		"10.0.9.0/24:7022": "10.0.9.0/24:7022",
		"fdaa::/16":        "[fdaa::/16]:0",
		"[fdaa::/16]:7022": "[fdaa::/16]:7022",
		"10.0.9.0/33":      "",
		"db.example/24":    "",
	} {
		if got, err := Advertise(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%q is %q with error %v, want %q", text, got, err, want)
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
		if decoded, err := decode([]byte(text)); err == nil {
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

func TestUnknownVariables(t *testing.T) {
	got := UnknownVariables([]string{
		"HOME=/root", "CLUSTERLUCK_DATA_DIR=d", "CLUSTERLUCK_EMPTY=", "CLUSTERLUCK_JOIN=secret", "CLUSTERLUCK_DATADIR=secret",
		"CLUSTERLUCK_SERVICE_HOST=10.0.0.1", "CLUSTERLUCK_PORT_7022_TCP_ADDR=10.0.0.1",
	}, []string{"data-dir"})
	want := []string{
		`ignoring the unknown environment variable "CLUSTERLUCK_DATADIR"`,
		`ignoring the unknown environment variable "CLUSTERLUCK_JOIN": did you mean CLUSTERLUCK_MEET?`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
