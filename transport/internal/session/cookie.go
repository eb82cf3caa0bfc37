package session

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"
)

const (
	cookiePrefix = "clk1-"
	keyLen       = 32
	cookieMin    = 16   // characters; fewer need [SecretOptions.AllowWeak]
	cookieMax    = 1024 // bytes
)

// These constants are part of version 1 of the wire format. Changing one breaks compatibility.
const (
	pskSalt = "clk-go psk v1"

	stretchSalt   = "clk-go argon2id v1"
	stretchTime   = 3
	stretchMemory = 64 << 10 // KiB
	stretchLanes  = 1

	insecureText = "clk-go insecure v1" // its SHA-256 is the publicly known key of insecure mode
)

// cookieEncoding is lowercase base32 without padding.
var cookieEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewCookie returns a new cookie of 256 random bits: "clk1-" and 52 letters and
// digits.
func NewCookie() string {
	var key [keyLen]byte
	rand.Read(key[:]) // never returns an error; it terminates the process instead
	return cookiePrefix + cookieEncoding.EncodeToString(key[:])
}

// DeriveRole returns a cookie that permits only role r: "clk1-observer-" or "clk1-admin-", followed by
// the key of that role. A generated cookie cannot be recovered from the result. A passphrase can be
// guessed offline, at the cost of one Argon2id run per guess.
//
// DeriveRole returns an error wrapping [ErrCookie] if r is neither [Admin] nor
// [Observer] or cookie is not the cookie of a node, and one wrapping
// [ErrWeakCookie] if cookie is shorter than 16 characters.
func DeriveRole(cookie string, r Role) (string, error) {
	if r != Admin && r != Observer {
		return "", fmt.Errorf("derive %v: role must be admin or observer: %w", r, ErrCookie)
	}
	s, _, err := parseCookie(cookie, false)
	if err != nil {
		return "", fmt.Errorf("derive %v: %w", r, err)
	}
	if !s.has[Node] {
		return "", fmt.Errorf("derive %v: got a derived cookie, want the cluster's cookie: %w", r, ErrCookie)
	}
	return roleCookiePrefix(r) + cookieEncoding.EncodeToString(s.psk[r][:]), nil
}

func roleCookiePrefix(r Role) string { return cookiePrefix + r.String() + "-" }

// A secret holds the pre-shared keys derived from one cookie, one for each role that the cookie
// permits. It does not retain the cookie.
type secret struct {
	psk [Observer + 1][keyLen]byte // by role
	has [Observer + 1]bool
	id  string // the result of CookieID
}

// parseCookie derives the keys of a cookie. It returns a warning if the cookie is a passphrase.
func parseCookie(cookie string, allowWeak bool) (s secret, warning string, err error) {
	if err := checkCookie(cookie); err != nil {
		return secret{}, "", err
	}

	// A derived cookie holds the key of one role. It also begins with the prefix of a generated cookie, so it must be
	// tried first.
	for _, r := range []Role{Admin, Observer} {
		if text, ok := strings.CutPrefix(cookie, roleCookiePrefix(r)); ok {
			key, err := decodeKey(text)
			if err != nil {
				return secret{}, "", err
			}
			s.psk[r], s.has[r], s.id = key, true, cookieID(cookie)
			return s, "", nil
		}
	}

	// A generated cookie holds a master key, from which the key of each role is derived.
	if text, ok := strings.CutPrefix(cookie, cookiePrefix); ok {
		key, err := decodeKey(text)
		if err != nil {
			return secret{}, "", err
		}
		return newSecret(key[:]), "", nil
	}

	// Any other cookie is a passphrase.
	warning = "the cookie is a passphrase, not a generated key: it is stretched with Argon2id, but may still be guessable"
	if utf8.RuneCountInString(cookie) < cookieMin {
		if !allowWeak {
			return secret{}, "", fmt.Errorf("shorter than %d characters; generate one, or allow weak cookies: %w", cookieMin, ErrWeakCookie)
		}
		warning = fmt.Sprintf("the cookie is shorter than %d characters: an attacker who records a handshake can guess it offline", cookieMin)
	}
	key := argon2.IDKey([]byte(cookie), []byte(stretchSalt), stretchTime, stretchMemory, stretchLanes, keyLen)
	return newSecret(key), warning, nil
}

// checkCookie rejects a cookie that is probably a mistake: empty, too long, or surrounded by white
// space. Its errors never include any part of the cookie.
func checkCookie(cookie string) error {
	switch {
	case cookie == "":
		return fmt.Errorf("empty; generate one: %w", ErrCookie)
	case len(cookie) > cookieMax:
		return fmt.Errorf("longer than %d bytes: %w", cookieMax, ErrCookie)
	case strings.TrimFunc(cookie, unicode.IsSpace) != cookie:
		return fmt.Errorf("begins or ends with white space; trim it: %w", ErrCookie)
	}
	return nil
}

// decodeKey decodes the 52 base32 characters after a cookie's prefix. It accepts only the canonical
// encoding, so that a truncated or malformed cookie is an error instead of another secret.
func decodeKey(text string) (key [keyLen]byte, err error) {
	b, err := cookieEncoding.DecodeString(text)
	if err != nil || len(b) != keyLen || cookieEncoding.EncodeToString(b) != text {
		return key, fmt.Errorf("begins with %q but is truncated or mistyped; copy the whole cookie: %w", cookiePrefix, ErrCookie)
	}
	return [keyLen]byte(b), nil
}

// CookieID returns a fingerprint that identifies a cookie without revealing it: the first 8 bytes of
// the SHA-256 of its canonical form, as 16 hexadecimal digits. A generated cookie is its own canonical
// form. A passphrase is stretched first and its key formatted as a generated cookie, so the
// fingerprint offers no faster way to test guesses.
func CookieID(cookie string) (string, error) {
	s, _, err := parseCookie(cookie, true)
	if err != nil {
		return "", err
	}
	return s.id, nil
}

func cookieID(canonical string) string {
	sum := sha256.Sum256([]byte(canonical))
	return hex.EncodeToString(sum[:8])
}

// newSecret derives the keys of all roles.
func newSecret(ikm []byte) secret {
	s := secret{id: cookieID(cookiePrefix + cookieEncoding.EncodeToString(ikm))}
	for r := Node; r <= Observer; r++ {
		key, err := hkdf.Key(sha256.New, ikm, []byte(pskSalt), "role="+r.String(), keyLen)
		if err != nil {
			panic(err) // unreachable: 32 bytes is within HKDF's output limit
		}
		s.psk[r], s.has[r] = [keyLen]byte(key), true
	}
	return s
}

// insecureSecret returns the publicly known keys of insecure mode.
func insecureSecret() secret {
	ikm := sha256.Sum256([]byte(insecureText))
	return newSecret(ikm[:])
}
