package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// ErrBehind reports that a cookie rotation step was rejected because it would lock some
// members out. The error message lists those members.
var ErrBehind = effect.ErrBehind

// ErrCookie reports that a cookie ID is malformed, or that the rotation step would
// leave the cluster with no cookie in use.
var ErrCookie = effect.ErrCookie

// A CookiePhase is the stage that a cookie (a shared cluster secret) has reached in a
// rotation.
type CookiePhase string

// Cookie phases, in the order in which a cookie is introduced and retired.
const (
	// CookieAccepted means that members that have the cookie accept it from peers.
	CookieAccepted CookiePhase = "accepted"
	// CookieUsed means that members dial with the cookie. They still accept their other
	// cookies, unless those are dropped.
	CookieUsed CookiePhase = "used"
	// CookieDropped means that members reject the cookie, even if they are still
	// configured with it.
	CookieDropped CookiePhase = "dropped"
)

var cookiePhases = map[CookiePhase]placement.Phase{
	CookieAccepted: placement.CookieAccepted, CookieUsed: placement.CookieUsed, CookieDropped: placement.CookieDropped,
}

// A Cookie is the rotation status of one shared cluster secret. It does not contain the
// secret itself.
type Cookie struct {
	// ID identifies the cookie, as returned by [transport.CookieID].
	ID string `json:"id"`
	// Phase is the step of the rotation that the cluster has set for this cookie.
	Phase CookiePhase `json:"phase"`
	// Behind lists the members that have not reached Phase: they lack the cookie, dial
	// with another, or still accept a dropped one. It includes members that did not
	// reply, but not members that are down.
	Behind []string `json:"behind,omitempty"`
}

// SetCookies replaces this node's cookies, for example after their files have been
// reloaded. The arguments use and accept correspond to Config.Cookie and
// Config.AcceptCookies. Existing connections are not affected.
//
// Phases set by [Cluster.RotateCookie] take precedence: of the given cookies, the node
// dials with the one in phase [CookieUsed], and rejects any in phase [CookieDropped]. A
// new cookie has no phase yet, so SetCookies is also the way to introduce one.
//
// If the cluster has dropped all of the given cookies, the node keeps its current ones
// and the error wraps [ErrConfig]. A node that is started with only dropped cookies
// uses them anyway, and logs an error.
func (c *Cluster) SetCookies(ctx context.Context, use string, accept ...string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	if err := c.view.Load().checkCookies(append([]string{use}, accept...)); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	if err := c.kernel.SetCookies(use, accept); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return c.doNow(ctx, func(g *gossip, _ time.Time) { g.pickCookies() })
}

// checkCookies returns an error if the cluster has dropped all of the given cookies.
func (v *view) checkCookies(cookies []string) error {
	decided := v.keys.Cookies(v.settings.Policy)
	if len(decided) == 0 {
		return nil
	}
	var ids []string
	for _, cookie := range cookies {
		id, err := transport.CookieID(cookie)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	if len(pick(ids, decided)) == 0 {
		return fmt.Errorf("the cluster has dropped all of the given cookies: %w", ErrConfig)
	}
	return nil
}

// pickCookies applies the cluster's cookie phases to the cookies that this node has.
func (g *gossip) pickCookies() {
	_, given := g.kernel.CookieIDs()
	if len(given) == 0 {
		return // insecure mode
	}
	picked := pick(given, g.keys.Cookies(g.node.Settings().Policy))
	if len(picked) == 0 {
		g.log.Error("the cluster has dropped all of this node's cookies; configure the current one")
		picked = given
	}
	if err := g.kernel.PickCookies(picked...); err != nil {
		g.log.Debug("cookies changed concurrently", "err", err) // by SetCookies, which calls pickCookies again
	}
}

// pick returns the given cookie IDs that are not dropped. The one in use comes first, if there
// is one, and the others keep their order.
func pick(given []string, decided []placement.Cookie) (picked []string) {
	phase := func(id string) placement.Phase {
		for _, c := range decided {
			if c.ID.String() == id {
				return c.Phase
			}
		}
		return 0
	}
	for _, used := range [...]bool{true, false} {
		for _, id := range given {
			if p := phase(id); p != placement.CookieDropped && (p == placement.CookieUsed) == used {
				picked = append(picked, id)
			}
		}
	}
	return picked
}

// cookiesEvent asks a member for the IDs of its cookies.
const cookiesEvent = "cookies"

// answerTime is the timeout for members' replies. It is shorter than the timeout of an
// operator's request.
const answerTime = 3 * time.Second

// A keyring lists the IDs of the cookies that a member accepts, starting with the one that it
// dials with.
type keyring []string

func (k keyring) uses(id string) bool    { return len(k) > 0 && k[0] == id }
func (k keyring) accepts(id string) bool { return slices.Contains(k, id) }

// keyrings queries all members that are not down. The keyring of a member that does not reply
// is empty.
func (c *Cluster) keyrings(ctx context.Context, v *view) map[string]keyring {
	own, _ := c.kernel.CookieIDs()
	keyrings := map[string]keyring{c.cfg.ID: own}
	others := v.alive(c.cfg.ID)
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	for ref, r := range genserver.MultiCall[keyring](ctx, c.kernel, genserver.Refs(gossipName, others...), cookiesEvent, struct{}{}) {
		keyrings[strings.TrimPrefix(ref, gossipName+"@")] = r.Reply
	}
	return keyrings
}

// Cookies returns the status of every cookie that a member holds or that has been
// rotated, sorted by ID. It queries every member that is not down, and waits up to
// three seconds for the replies.
func (c *Cluster) Cookies(ctx context.Context) ([]Cookie, error) {
	if c.cfg.Client {
		return nil, fmt.Errorf("membership: cookies: %w", ErrClient)
	}
	v := c.view.Load()
	keyrings := c.keyrings(ctx, v)
	return v.cookies(keyrings, keyrings[c.cfg.ID]), ctx.Err()
}

// cookies returns the status of each cookie. keyrings holds each member's keyring, by the member's ID, and own is this
// node's keyring.
func (v *view) cookies(keyrings map[string]keyring, own keyring) (cookies []Cookie) {
	// List the cookies to which a rotation has given a phase. The ring's entry v.keys holds those phases.
	selected := false // a rotation has selected the cookie to dial with
	for _, c := range v.keys.Cookies(v.settings.Policy) {
		for phase, stored := range cookiePhases { // finds the exported name of c.Phase
			if stored == c.Phase {
				cookies = append(cookies, Cookie{ID: c.ID.String(), Phase: phase})
			}
		}
		selected = selected || c.Phase == placement.CookieUsed
	}

	// Add the other cookies that some member has, as accepted. Until a rotation selects a cookie, the one that this
	// node dials with counts as used.
	for _, ids := range keyrings {
		for _, id := range ids {
			if slices.ContainsFunc(cookies, func(c Cookie) bool { return c.ID == id }) {
				continue
			}
			phase := CookieAccepted
			if !selected && own.uses(id) {
				phase = CookieUsed
			}
			cookies = append(cookies, Cookie{ID: id, Phase: phase})
		}
	}

	for i := range cookies {
		cookies[i].Behind = behind(keyrings, cookies[i].ID, cookies[i].Phase)
	}
	slices.SortFunc(cookies, func(a, b Cookie) int { return strings.Compare(a.ID, b.ID) })
	return cookies
}

// behind returns the members whose keyrings do not reflect the cookie's phase.
func behind(keyrings map[string]keyring, id string, phase CookiePhase) (members []string) {
	for member, k := range keyrings {
		ok := len(k) > 0
		switch phase {
		case CookieUsed:
			ok = k.uses(id)
		case CookieAccepted:
			ok = k.accepts(id)
		case CookieDropped:
			ok = ok && !k.accepts(id)
		}
		if !ok {
			members = append(members, member)
		}
	}
	slices.Sort(members)
	return members
}

// RotateCookie moves the cookie with the given ID to another phase, cluster-wide. To
// replace a cookie:
//   - Give every node the new cookie with [Cluster.SetCookies].
//   - Rotate the new cookie to [CookieUsed].
//   - Rotate the old cookie to [CookieDropped].
//
// If a step would lock out a member that is not down, it is rejected with an error that
// wraps [ErrBehind] and lists such members. A member that is down during the rotation
// must be given the new cookie before it can reconnect.
//
// RotateCookie returns once this node has applied the change, and has saved it if
// Config.Dir is set. Use [Cluster.Cookies] to see which members have applied it.
func (c *Cluster) RotateCookie(ctx context.Context, id string, to CookiePhase) error {
	err := c.rotate(ctx, id, to)
	if err != nil {
		return fmt.Errorf("membership: rotate cookie %.16q to phase %.16q: %w", id, to, err)
	}
	return nil
}

// rotate does the work of RotateCookie.
func (c *Cluster) rotate(ctx context.Context, id string, to CookiePhase) error {
	parsedID, ok := placement.ParseCookieID(id)
	if !ok {
		return fmt.Errorf("invalid cookie ID, want 16 hexadecimal digits: %w", ErrCookie)
	}
	phase, ok := cookiePhases[to]
	if !ok {
		return fmt.Errorf("unknown phase: %w", ErrConfig)
	}

	v := c.view.Load()
	switch {
	case c.cfg.Client:
		return ErrClient
	case v.alone:
		return ErrAlone
	}

	// Refuse a step that would lock out a member, judging by the cookies that the members have now.
	keyrings := c.keyrings(ctx, v)
	if err := v.ready(keyrings, keyrings[c.cfg.ID], id, to); err != nil {
		return err
	}

	// That check used the phases in v, so fail if another rotation has changed them meanwhile. If the node has become
	// standalone, let Rotate report that instead.
	_, err := c.command(ctx, func(now time.Time, n *core.Node, out *effect.Output) message.Ticket {
		phasesChanged := v.keys != entryOf(n, placement.Keys) // the ring's entry with that ID holds the phases
		if phasesChanged && !n.Alone() {
			return n.Refuse(ErrChanged, out)
		}
		return n.Rotate(now, parsedID, phase, out)
	})
	return err
}

// ready returns an error if a rotation step would lock out members.
func (v *view) ready(keyrings map[string]keyring, own keyring, id string, to CookiePhase) error {
	cookies := v.cookies(keyrings, own)
	used := slices.IndexFunc(cookies, func(c Cookie) bool { return c.Phase == CookieUsed })
	isUsed := used >= 0 && cookies[used].ID == id
	var late []string
	var why string
	switch {
	case to == CookieUsed:
		late, why = behind(keyrings, id, CookieAccepted), "did not confirm accepting the cookie"
	case isUsed:
		return fmt.Errorf("it is in use; switch to another cookie first: %w", ErrCookie)
	case to == CookieDropped && used < 0:
		return fmt.Errorf("no other cookie is in use: %w", ErrCookie)
	case to == CookieDropped:
		late, why = cookies[used].Behind, "did not confirm switching to cookie "+cookies[used].ID
	}
	if len(late) > 0 {
		return fmt.Errorf("%w: %s %s", ErrBehind, strings.Join(late, ", "), why)
	}
	return nil
}

func entryOf(n *core.Node, id string) *placement.Entry {
	e, _ := n.Entries().Get(id)
	return e
}

// doNow is like do, but waits until f has run and its changes are published. Its errors have
// the package prefix.
func (c *Cluster) doNow(ctx context.Context, f func(*gossip, time.Time)) error {
	done := make(chan struct{})
	c.do(func(g *gossip, now time.Time) {
		f(g, now)
		g.publish()
		close(done)
	})
	select {
	case <-done:
		return nil
	case <-c.server.Done():
		return fmt.Errorf("membership: %w", transport.ErrClosed)
	case <-ctx.Done():
		return fmt.Errorf("membership: %w", context.Cause(ctx))
	}
}
