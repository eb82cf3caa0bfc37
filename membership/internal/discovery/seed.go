package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	service    = "_clusterluck._tcp." // prepended to a name after "srv:", unless that begins with an underscore
	targetsMax = 32                   // limit on the SRV targets of one lookup, which are chosen at random
)

// partialEvery is how often the resolved targets of a service are reported while the
// lookup of another one hangs.
const partialEvery = 2 * time.Second

// ErrNoneYet is the error of a Config.Discover whose list is empty for a normal reason, such as a restart.
var ErrNoneYet = errors.New("no node has registered yet")

// A seed is the unit of lookup: one name, one service, or all literal addresses.
type seed struct {
	text string // as in [Answer.Seed]
	// look returns the addresses. A slow lookup may first pass those found so far to partial.
	look func(ctx context.Context, rng *rand.Rand, partial func([]string)) ([]string, error)
}

// parse validates the configured seeds, and returns their lookup functions.
func (c *Config) parse() ([]seed, error) {
	var seeds []seed
	var fixed []string // the addresses that need no lookup, which form one seed
	for _, text := range c.Seeds {
		// A seed with one of three prefixes names a service, whose SRV records list the addresses.
		name, isService := strings.CutPrefix(text, "srv:")
		if !isService {
			name, isService = strings.CutPrefix(text, "dns+srv:")
		}
		if isService || strings.HasPrefix(text, "_") {
			if name == "" || strings.Contains(name, ":") {
				return nil, fmt.Errorf("seed %q: want a service name without a port, such as %q", text, "srv:db.example")
			}
			if !strings.HasPrefix(name, "_") {
				name = service + name
			}
			seeds = append(seeds, seed{text, func(ctx context.Context, rng *rand.Rand, partial func([]string)) ([]string, error) {
				return c.service(ctx, rng, name, partial)
			}})
			continue
		}

		// Any other seed is an IP address or a host name, with a port.
		host, port, ok := SplitAddr(text)
		if !ok {
			return nil, fmt.Errorf("seed %q: want a host and a port, such as %q", text, "db.example:7022")
		}
		ip, err := netip.ParseAddr(host)
		switch {
		case err == nil:
			fixed = append(fixed, join(ip, port))
		case c.Verbatim: // names are passed to the dialer unresolved
			fixed = append(fixed, text)
		default:
			seeds = append(seeds, seed{text, func(ctx context.Context, _ *rand.Rand, _ func([]string)) ([]string, error) {
				return c.host(ctx, host, port)
			}})
		}
	}

	// Each lookup returns a copy of fixed, because the Finder sorts and shuffles a result in place.
	if len(fixed) > 0 {
		seeds = append(seeds, seed{"", func(context.Context, *rand.Rand, func([]string)) ([]string, error) { return slices.Clone(fixed), nil }})
	}
	if c.Discover != nil {
		seeds = append(seeds, discoverSeed(c.Discover))
	}
	return seeds, nil
}

// SplitAddr splits "host:port", and reports whether it can be dialed.
func SplitAddr(addr string) (host, port string, ok bool) {
	host, port, err := net.SplitHostPort(addr)
	n, bad := strconv.ParseUint(port, 10, 16)
	return host, port, err == nil && bad == nil && n != 0 && host != ""
}

// discoverSeed returns a seed that calls discover. A call that outlasts its context fails
// the lookup, and the next lookup waits for that call instead of starting another.
func discoverSeed(discover func(context.Context) ([]string, error)) seed {
	type result struct {
		addrs []string
		err   error
	}

	// running reports that a call's result has not been received yet. Only one goroutine looks a seed up, so it needs
	// no lock.
	results, running := make(chan result, 1), false
	return seed{"Config.Discover", func(ctx context.Context, _ *rand.Rand, _ func([]string)) ([]string, error) {
		if !running {
			running = true
			go func() {
				addrs, err := discover(ctx)
				addrs, invalid := canonical(addrs)
				if err = cmp.Or(err, invalid); err == nil && len(addrs) == 0 {
					err = errors.New("no addresses")
				}
				results <- result{addrs, err}
			}()
		}
		select {
		case r := <-results:
			running = false
			return r.addrs, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}}
}

// canonical returns the valid addresses in a new slice, spelled as those of other seeds
// are, and an error for the first invalid one.
func canonical(addrs []string) (valid []string, err error) {
	for _, addr := range addrs {
		host, port, ok := SplitAddr(addr)
		if !ok {
			err = cmp.Or(err, fmt.Errorf("invalid address %q, want a host and a port", addr))
			continue
		}
		if ip, err := netip.ParseAddr(host); err == nil {
			addr = join(ip, port)
		}
		valid = append(valid, addr)
	}
	return valid, err
}

// host returns the addresses of a name.
func (c *Config) host(ctx context.Context, name, port string) ([]string, error) {
	ips, err := c.Resolver.LookupNetIP(ctx, "ip", name)
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = join(ip, port)
	}
	return addrs, err
}

// service returns the addresses of a service's SRV targets. It ignores their priorities and
// weights, which are meant for balancing clients.
func (c *Config) service(ctx context.Context, rng *rand.Rand, name string, partial func([]string)) ([]string, error) {
	_, records, err := c.Resolver.LookupSRV(ctx, "", "", name)
	if len(records) == 0 {
		return nil, err
	}

	addrs, targetErr := c.resolveTargets(ctx, chooseTargets(records, rng), partial)
	return addrs, cmp.Or(err, targetErr)
}

// chooseTargets returns up to targetsMax random targets of the records, each as "host:port".
func chooseTargets(records []*net.SRV, rng *rand.Rand) []string {
	targets := make([]string, 0, len(records))
	for _, r := range records {
		if r.Target != "." { // "." means that the service is unavailable
			targets = append(targets, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
		}
	}
	slices.Sort(targets) // undo the resolver's shuffle, so that the order depends only on rng
	rng.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	return targets[:min(len(targets), targetsMax)]
}

// resolveTargets looks the targets up concurrently, and returns their addresses. While a lookup hangs, it passes the
// addresses found so far to partial at intervals.
func (c *Config) resolveTargets(ctx context.Context, targets []string, partial func([]string)) ([]string, error) {
	found, errs := make([][]string, len(targets)), make([]error, len(targets))
	done := make(chan int, len(targets))
	for i, target := range targets {
		go func() {
			host, port, _ := net.SplitHostPort(target) // chooseTargets has joined them
			found[i], errs[i] = c.host(ctx, host, port)
			done <- i
		}()
	}
	var addrs []string
	slow := time.NewTicker(partialEvery)
	defer slow.Stop()
	for left := len(targets); left > 0; {
		select {
		case i := <-done:
			addrs = append(addrs, found[i]...)
			left--
		case <-slow.C:
			if len(addrs) > 0 {
				partial(slices.Clone(addrs)) // the Finder reorders the slice, and passes it to another goroutine
			}
		}
	}
	return addrs, summary(errs)
}

// summary returns an error with the number of failed lookups and the first failure, or nil.
func summary(errs []error) error {
	failed := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("lookup failed for %d of %d SRV targets: %w", len(failed), len(errs), failed[0])
}
