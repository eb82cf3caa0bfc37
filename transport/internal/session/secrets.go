package session

import (
	"fmt"
	"io"
	"slices"
)

// cookiesMax limits the cookies of one node. An unauthenticated peer's first message is tried with
// each, at a cost of some tens of microseconds per cookie.
const cookiesMax = 8

// SecretOptions relaxes the checks on cookies. The zero value is the strictest.
type SecretOptions struct {
	AllowWeak bool // cookies shorter than 16 characters
	Insecure  bool // no cookie; a publicly known key is used
}

// Secrets holds the keys of the cookie that a node dials with, and of every cookie that it accepts. It
// is immutable: a node rotates its cookie by using new Secrets for later handshakes. It does not
// retain the cookies, and printing it reveals no key.
type Secrets struct {
	list     []secret // the accepted cookies, starting with the one that the node dials with
	all      []secret // all configured cookies, from which Pick selects
	warnings []string
	insecure bool // the key is the publicly known one
}

// NewSecrets returns the secrets of a node that dials with the cookie use. The node accepts use and the cookies in
// accept. Each passphrase is stretched with Argon2id, which takes a few tenths of a second and 64 MiB of temporary
// memory.
//
// The error wraps [ErrCookie] if a cookie is unusable, if there are more than eight, or if a cookie is
// combined with o.Insecure. It wraps [ErrWeakCookie] if a cookie is too short and o does not allow
// that.
func NewSecrets(use string, accept []string, o SecretOptions) (*Secrets, error) {
	if o.Insecure {
		if use != "" || len(accept) > 0 {
			return nil, fmt.Errorf("a cookie cannot be combined with insecure mode; remove one of them: %w", ErrCookie)
		}
		return &Secrets{
			list:     []secret{insecureSecret()},
			warnings: []string{"insecure mode: anyone who can connect has full access"},
			insecure: true,
		}, nil
	}
	if n := 1 + len(accept); n > cookiesMax {
		return nil, fmt.Errorf("%d cookies exceed the limit of %d: %w", n, cookiesMax, ErrCookie)
	}

	s := new(Secrets)
	for i, cookie := range append([]string{use}, accept...) {
		name := "the cookie in use"
		if i > 0 {
			name = fmt.Sprintf("accepted cookie %d", i)
			if repeated := cookie == use || slices.Contains(accept[:i-1], cookie); repeated {
				continue
			}
		}
		parsed, warning, err := parseCookie(cookie, o.AllowWeak)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if warning != "" {
			s.warnings = append(s.warnings, name+": "+warning)
		}
		s.list = append(s.list, parsed)
	}
	s.all = s.list // Pick may later select fewer cookies, and chooses them from s.all
	return s, nil
}

// Warnings returns the warnings about weak cookies or insecure mode, for the caller to log.
func (s *Secrets) Warnings() []string { return slices.Clone(s.warnings) }

// Can reports whether the cookie in use permits dialing in role r.
func (s *Secrets) Can(r Role) bool { return r.valid() && s.list[0].has[r] }

// IDs returns the IDs of the accepted cookies, starting with the one in use, and of all cookies that
// Pick can select. Both lists are empty in insecure mode.
func (s *Secrets) IDs() (accepted, all []string) {
	if s.insecure {
		return nil, nil
	}
	for _, c := range s.list {
		accepted = append(accepted, c.id)
	}
	for _, c := range s.all {
		all = append(all, c.id)
	}
	return accepted, all
}

// Pick returns secrets that accept only the cookies with the given IDs, and dial with the first. A
// later Pick can again select any of the original cookies. The error wraps [ErrCookie] if ids is empty
// or contains an unknown ID.
func (s *Secrets) Pick(ids []string) (*Secrets, error) {
	picked := &Secrets{all: s.all}
	for _, id := range ids {
		i := slices.IndexFunc(s.all, func(c secret) bool { return c.id == id })
		if i < 0 {
			return nil, fmt.Errorf("no cookie has the id %.16q: %w", id, ErrCookie)
		}
		picked.list = append(picked.list, s.all[i])
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf("no cookie selected: %w", ErrCookie)
	}
	return picked, nil
}

// Format prints a placeholder, whatever the verb.
func (s Secrets) Format(f fmt.State, _ rune) { io.WriteString(f, "session.Secrets(hidden)") }

// accepted returns the keys to try for a peer of role r.
func (s *Secrets) accepted(r Role) (psks []*[keyLen]byte) {
	for i := range s.list {
		if s.list[i].has[r] {
			psks = append(psks, &s.list[i].psk[r])
		}
	}
	return psks
}
