package serve

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/internal/textfile/textfiletest"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

const (
	cookie  = "clk1-3md22w3c52lxsvf3pwqfxnjp2viliabadezgl2gbx7gojttwnvha"
	comment = "# rotated by ops, do not edit"
)

func TestSecretFilesSkipComments(t *testing.T) {
	const secret = "0123456789abcdef"
	for name, text := range map[string]string{
		"comment first":         comment + "\n" + secret + "\n",
		"comment last":          secret + "\n" + comment,
		"indented":              " \t" + comment + "\n\u00a0" + comment + "\n" + secret,
		"CRLF":                  comment + "\r\n\r\n" + secret + "\r\n",
		"CR":                    comment + "\r" + secret + "\r",
		"BOM":                   "\ufeff" + secret + "\n",
		"BOM before a comment":  "\ufeff " + comment + "\n" + secret,
		"files joined with cat": comment + "\n\ufeff" + comment + "\n\ufeff" + secret,
		"zero-width space":      "\u200b" + comment + "\n" + secret,
		"comment in Latin-1":    "# g\xe9n\xe9r\xe9 par les op\xe9rateurs\n" + secret,
	} {
		path := textfiletest.File(t, text)
		if got, _, err := nodeconf.ReadSecrets(path); err != nil || len(got) != 1 || got[0] != secret {
			t.Errorf("%s: cookies %q, error %v", name, got, err)
		}
		if got, err := nodeconf.ReadToken(path); err != nil || got != secret {
			t.Errorf("%s: token %q, error %v", name, got, err)
		}
	}
	// These are secrets that clusters may already use.
	for _, cookie := range []string{"a passphrase with a # in it", "\x01\xfe\r\x00 bytes from /dev/urandom"} {
		if got, err := app.ReadCookie(textfiletest.File(t, cookie+"\n")); err != nil || got != cookie {
			t.Errorf("cookie %q was read as %q, error %v", cookie, got, err)
		}
	}
}

// The initial version took a byte order mark, and the bytes of UTF-16, as part of the cookie.
func TestNodesAcceptTheUndecodedCookie(t *testing.T) {
	for _, tt := range []struct{ text, old string }{
		{"\ufeff" + cookie + "\r\n", "\ufeff" + cookie},
		{textfiletest.UTF16(binary.LittleEndian, "\ufeff"+cookie+"\r\n"), textfiletest.UTF16(binary.LittleEndian, "\ufeff"+cookie+"\r")},
		{textfiletest.UTF16(binary.BigEndian, "\ufeff"+cookie+"\n"), textfiletest.UTF16(binary.BigEndian, "\ufeff"+cookie) + "\x00"},
		{cookie + "\r\n", ""},
		// A comment or a blank line must never become a secret.
		{"\ufeff" + comment + "\n" + cookie, ""},
		{"\ufeff# " + cookie + "\n" + cookie, ""},
		{"\ufeff\n" + cookie, ""},
		{textfiletest.UTF16(binary.LittleEndian, "\ufeff"+comment+"\n"+cookie), ""},
	} {
		var stderr strings.Builder
		want := []string{cookie}
		if tt.old != "" {
			want = append(want, tt.old)
		}
		c, _, err := configOf(&stderr, "--cookie-file", textfiletest.File(t, tt.text))
		got := append([]string{c.Node.Cookie}, c.Node.AcceptCookies...)
		if err != nil || !slices.Equal(got, want) || strings.Contains(stderr.String(), "byte order mark") != (tt.old != "") {
			t.Errorf("%q: got %q, error %v and note %q, want %q", tt.text, got, err, &stderr, want)
		}
	}
}

func TestTokenInEveryEncoding(t *testing.T) {
	for variant, text := range textfiletest.Variants("# comment\n0123456789abcdef\n") {
		if token, err := nodeconf.ReadToken(textfiletest.File(t, text)); token != "0123456789abcdef" {
			t.Errorf("%s: token %q, %v", variant, token, err)
		}
	}
}
