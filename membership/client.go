package membership

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/identity"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// ErrClient reports that a client was asked for an operation that only a member can run.
// See Config.Client.
var ErrClient = effect.ErrClient

var errNoContact = fmt.Errorf("%w: no member has answered this client recently", ErrTooFewMembers)

const (
	clientSuffixLen = 10 // 50 random bits
	maxClientName   = placement.MaxIDLen - len(message.ClientPrefix+"-") - clientSuffixLen
)

// clientID returns a new node ID for a client. A node has one link per ID, so it must differ
// from those of all members and all other clients.
func clientID(name string) string {
	if name == "" {
		name = "client"
	}
	return message.ClientPrefix + name + "-" + strings.ToLower(rand.Text()[:clientSuffixLen])
}

// validateRole checks the fields whose rules differ between members and clients.
func (c Config) validateRole() error {
	field := ""
	switch {
	case !c.Client:
		return checkID(c.ID)
	case len(c.ID) > maxClientName || !utf8.ValidString(c.ID):
		return fmt.Errorf("invalid ID %.32q (%d bytes), want at most %d bytes of UTF-8 for a client: %w", c.ID, len(c.ID), maxClientName, ErrConfig)
	case len(c.Join) == 0 && c.Discover == nil:
		return fmt.Errorf("a client requires Join or Discover: %w", ErrConfig)
	case c.Dir != "":
		field = "Dir"
	case c.Weight != 0:
		field = "Weight"
	case len(c.Meta) > 0:
		field = "Meta"
	case c.Eviction.After != 0 || c.Eviction.Readmit:
		field = "Eviction"
	case len(c.Sign) > 0:
		field = "Sign"
	default:
		return nil
	}
	return fmt.Errorf("%s must not be set on a client: %w", field, ErrConfig)
}

// handshake returns the application data of this node's handshakes. A client claims no ring
// IDs, because it may adopt another ring while the link lasts. It still checks its peer's.
func (c *Cluster) handshake() []byte {
	own := c.identities.Own()
	if c.cfg.Client {
		return own.WithoutIDs().Encode()
	}
	var born uint64
	if v := c.view.Load(); v != nil {
		born = v.process().Born
	}
	return identity.AppendBorn(own.Encode(), born)
}

// offerStandalone lets clients follow a standalone node for as long as the node itself would
// route keys by its ring of one, and does not expect to join a cluster.
func (g *gossip) offerStandalone() {
	if v := g.view.Load(); v.alone {
		g.node.OfferStandalone(!g.cfg.Client && !g.joining(v, 1) && g.checkStanding() == nil)
	}
}

// seekReplacement lets a client that has given up its ring load that of a seed. Its other links stay
// restricted, because it may still route calls to old addresses that another cluster has taken.
func (g *gossip) seekReplacement() {
	client, ok := g.machine.(*core.Client)
	if !ok {
		return
	}

	var seeds [][16]byte
	if client.MayAdopt() {
		for _, a := range g.attempts {
			seeds = append(seeds, a.instance)
		}
	}
	g.identities.Exempt(seeds)

	if client.TakeLookup() {
		g.seeds.LookUp()
	}
}

// tryNextCookie makes a client that a seed has rejected dial with its next cookie. It may have
// missed a rotation, and no member dials it. The attempts of one lookup switch only once.
func (g *gossip) tryNextCookie(now time.Time) {
	accepted, _ := g.kernel.CookieIDs()
	if len(accepted) < 2 || !g.machine.Isolated() || now.Sub(g.cookieTried) < g.cfg.Profile.period() {
		return
	}
	g.cookieTried = now
	_ = g.kernel.PickCookies(slices.Concat(accepted[1:], accepted[:1])...) // fails only if SetCookies has replaced them
}
