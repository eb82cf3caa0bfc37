package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
)

// A Census holds the entity statistics of all members.
type Census []membership.MemberEntities

// Missing describes the members whose statistics are unknown.
func (c Census) Missing() (reasons []string) {
	for _, m := range c {
		if m.Error != "" {
			reasons = append(reasons, fmt.Sprintf("%s: %s", cli.Safe(m.Node), cli.Line(m.Error)))
		}
	}
	return reasons
}

// A hostStats is the statistics of one kind on one member.
type hostStats struct {
	node     string
	outdated bool
	membership.EntityStats
}

func (c Census) hosts() (all []hostStats) {
	for _, m := range c {
		for _, k := range m.Kinds {
			all = append(all, hostStats{m.Node, m.Outdated, k})
		}
	}
	return all
}

func (c Census) byKind() map[string][]hostStats {
	kinds := make(map[string][]hostStats)
	for _, h := range c.hosts() {
		kinds[h.Kind] = append(kinds[h.Kind], h)
	}
	return kinds
}

// Write prints a row for each kind and host, and the totals.
func (c Census) Write(w io.Writer) error {
	kinds, complete := c.byKind(), len(c.Missing()) == 0
	if len(kinds) == 0 && complete {
		_, err := fmt.Fprintln(w, "no member hosts entities")
		return err
	}
	grid := cli.NewGrid("KIND", "HOST", "MODE", ">ACTIVE", ">DORMANT", ">MOVING", ">WAITING", ">SLOWEST", "NOTES")
	row := func(h hostStats, mode string, notes []string) {
		waiting, slowest := fmt.Sprint(h.Waiting), Brief(h.Slowest)
		if h.outdated {
			waiting, slowest = "?", "?"
		}
		grid.Row(cli.Line(h.Kind), cli.Safe(h.node), mode, fmt.Sprint(h.Active), dormant(h.EntityStats), fmt.Sprint(h.Moving), waiting, slowest, strings.Join(notes, "; "))
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		t := hostStats{node: "(total)", EntityStats: membership.EntityStats{Kind: kind}}
		for _, h := range kinds[kind] {
			switch {
			case h.outdated:
				row(h, "?", []string{"older release"})
			case h.Store:
				row(h, "store", hostNotes(h.EntityStats))
			default:
				row(h, "memory", entityNotes(h.EntityStats))
			}
			t.Active, t.Dormant, t.Moving, t.Waiting = t.Active+h.Active, t.Dormant+h.Dormant, t.Moving+h.Moving, t.Waiting+h.Waiting
			t.Store = t.Store || h.Store
			t.Slowest, t.outdated = max(t.Slowest, h.Slowest), t.outdated || h.outdated
		}
		if complete && len(kinds[kind]) > 1 {
			row(t, "", nil)
		}
	}
	if _, err := grid.WriteTo(w); err != nil {
		return err
	}
	return WriteEntityNotes(w, c.storedQueues(), queueNotes)
}

// storedQueues returns the statistics of one host of each kind in store mode, because all report the same
// queue. It prefers the host that has counted the most rows.
func (c Census) storedQueues() (queues []membership.EntityStats) {
	rows := func(h hostStats) int {
		if h.BacklogUnknown {
			return -1
		}
		return h.Messages + h.LateAlarms + h.Parked
	}
	kinds := c.byKind()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		stored := slices.DeleteFunc(kinds[kind], func(h hostStats) bool { return !h.Store })
		if len(stored) > 0 {
			queues = append(queues, slices.MaxFunc(stored, func(a, b hostStats) int { return rows(a) - rows(b) }).EntityStats)
		}
	}
	return queues
}

// Handoffs describes the unfinished handoffs and drains, by kind.
func (c Census) Handoffs() (lines []string) {
	kinds := c.byKind()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		var nodes []string
		for _, h := range kinds[kind] {
			if h.Settling || h.Moving > 0 || h.Draining && h.Active+h.Dormant > 0 {
				nodes = append(nodes, h.node)
			}
		}
		if len(nodes) > 0 {
			lines = append(lines, fmt.Sprintf("a handoff of kind %s is unfinished on %s", cli.Line(kind), List(nodes)))
		}
	}
	return lines
}

// StoreFaults describes the hosts that cannot use their store in one line, or returns nil. The line has
// the most frequent error, because the errors of one outage differ in their addresses and times.
func (c Census) StoreFaults() []string {
	var failing []hostStats
	var cause string
	counts := make(map[string]int)
	for _, h := range c.hosts() {
		if h.StoreFault == "" {
			continue
		}
		failing = append(failing, h)
		counts[h.StoreFault]++
		if counts[h.StoreFault] > counts[cause] {
			cause = h.StoreFault
		}
	}
	if len(failing) == 0 {
		return nil
	}
	line := nameHosts(failing) + ": cannot use the store: " + cli.Reason(cause)
	if len(counts) > 1 {
		line += " (clusterluck entity kinds -o json has the error of each host)"
	}
	return []string{line}
}

// StoreNotes describes the conditions of hosts and stores that do not fail calls by themselves.
func (c Census) StoreNotes() []string {
	withdrawn := c.describeHosts(func(h hostStats) string {
		if !h.Withdrawn {
			return ""
		}
		return "owns no keys until the store has worked for a while"
	})
	clocks := c.describeHosts(func(h hostStats) string {
		if h.StoreClockOffset == 0 {
			return ""
		}
		return clockOffset(h.StoreClockOffset)
	})
	formats := c.describeHosts(func(h hostStats) string {
		if !h.OldFormat {
			return ""
		}
		return "the store has the old format; once you will not roll back, run clusterluck entity upgrade-store"
	})
	return slices.Concat(withdrawn, clocks, formats)
}

// Parked returns the number of parked messages and alarms of each kind that has some.
func (c Census) Parked() map[string]int {
	return c.countRows(func(h hostStats) int { return h.Parked })
}

// Undeliverable returns a lower bound of the number of undeliverable messages of each kind that has some.
func (c Census) Undeliverable() map[string]int {
	return c.countRows(func(h hostStats) int { return h.Undeliverable })
}

// countRows combines the hosts' counts of some rows of each kind's queue. It omits the kinds with none.
func (c Census) countRows(count func(hostStats) int) map[string]int {
	counts := make(map[string]int)
	for kind, hosts := range c.byKind() {
		var stored, inMemory int
		for _, h := range hosts {
			if h.Store { // all such hosts report the same queue
				stored = max(stored, count(h))
			} else {
				inMemory += count(h)
			}
		}
		if n := stored + inMemory; n > 0 {
			counts[kind] = n
		}
	}
	return counts
}

// Paused returns the sorted kinds whose delivery is paused on any host.
func (c Census) Paused() (kinds []string) {
	for kind, hosts := range c.byKind() {
		if slices.ContainsFunc(hosts, func(h hostStats) bool { return h.Paused }) {
			kinds = append(kinds, kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}

// DeliveryNotes describes the messages and alarms that wait for an operator, and the remedies.
func (c Census) DeliveryNotes() (lines []string) {
	parked, kinds := c.Parked(), c.byKind()
	for _, kind := range slices.Sorted(maps.Keys(parked)) {
		lines = append(lines, fmt.Sprintf("kind %s has %s: see clusterluck entity queue %[1]s", cli.Line(kind), cli.Count(parked[kind], "parked row")))
	}
	undeliverable := c.Undeliverable()
	for _, kind := range slices.Sorted(maps.Keys(undeliverable)) {
		lines = append(lines, fmt.Sprintf("kind %s has at least %s that the receiver's release cannot handle: see clusterluck entity queue %[1]s",
			cli.Line(kind), cli.Count(undeliverable[kind], "message")))
	}
	for _, kind := range c.Paused() {
		var running []string
		for _, h := range kinds[kind] {
			if !h.Paused {
				running = append(running, h.node)
			}
		}
		except := ""
		if len(running) > 0 {
			except = ", except on " + List(running)
		}
		lines = append(lines, fmt.Sprintf("kind %s is paused%s: to undo that, run clusterluck entity resume %[1]s", cli.Line(kind), except))
	}
	return lines
}

// describeHosts returns a line for each group of hosts that have the same description, unless that is empty.
func (c Census) describeHosts(describe func(hostStats) string) (lines []string) {
	groups := make(map[string][]hostStats)
	for _, h := range c.hosts() {
		if text := describe(h); text != "" {
			groups[text] = append(groups[text], h)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		lines = append(lines, nameHosts(groups[text])+": "+text)
	}
	return lines
}

// nameHosts returns a phrase such as "kinds cart, mail on a, b".
func nameHosts(hosts []hostStats) string {
	kinds, nodes := make(map[string]bool), make(map[string]bool)
	for _, h := range hosts {
		kinds[h.Kind] = true
		nodes[h.node] = true
	}
	noun := "kind "
	if len(kinds) > 1 {
		noun = "kinds "
	}
	return noun + List(slices.Sorted(maps.Keys(kinds))) + " on " + List(slices.Sorted(maps.Keys(nodes)))
}

// Delays describes the kinds with a message or an alarm that has waited for a minute, unless a pause, a
// fault of the store or an undeliverable message explains that.
func (c Census) Delays() (lines []string) {
	kinds, undeliverable := c.byKind(), c.Undeliverable()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		var oldest time.Duration
		for _, h := range kinds[kind] {
			if !h.Paused && h.StoreFault == "" {
				oldest = max(oldest, h.OldestMessage, h.OldestAlarm)
			}
		}
		if oldest >= time.Minute && undeliverable[kind] == 0 {
			lines = append(lines, fmt.Sprintf("kind %s has a message or an alarm that has waited for %s: see clusterluck entity queue %[1]s", cli.Line(kind), Brief(oldest)))
		}
	}
	return lines
}

// Drained returns the members with a host that is draining or has drained.
func (c Census) Drained() (nodes []string) {
	for _, m := range c {
		if slices.ContainsFunc(m.Kinds, func(k membership.EntityStats) bool { return k.Draining }) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// Unhosted returns the kinds that none of the members hosts.
func (c Census) Unhosted(members []membership.Member) []string {
	var stats []membership.EntityStats
	for _, m := range c {
		stats = append(stats, m.Kinds...)
	}
	return membership.KindsWithoutHost(members, stats)
}

// NoHost describes a kind that has no host, and the remedy.
func NoHost(kind string) string {
	return fmt.Sprintf("kind %s has no host, so its calls fail: start a host, or run clusterluck drain NODE --undo", cli.Line(kind))
}

// Outdated returns the hosts that report only the states that they are sending.
func (c Census) Outdated() (nodes []string) {
	for _, m := range c {
		if m.Outdated {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// RestartRisks returns the reasons why ending the process of a member now, without a drain of its
// own, could lose a state or leave a kind without a host.
func (c Census) RestartRisks(node string) []string {
	risks, kinds := c.Handoffs(), c.byKind()
	i := slices.IndexFunc(c, func(m membership.MemberEntities) bool { return m.Node == node })
	if i < 0 {
		return risks
	} else if c[i].Outdated {
		return append(risks, fmt.Sprintf("%s runs an older release, which cannot be told to drain: stop it so that its program drains", cli.Safe(node)))
	}
	for _, k := range c[i].Kinds {
		replaced := slices.ContainsFunc(kinds[k.Kind], func(h hostStats) bool { return h.node != node && !h.Draining && !h.Withdrawn && h.Store == k.Store })
		switch {
		case k.Draining:
		case !replaced:
			risks = append(risks, fmt.Sprintf("%s is the only host of kind %s in its mode", cli.Safe(node), cli.Line(k.Kind)))
		case !k.Store:
			risks = append(risks, fmt.Sprintf("%s holds %s of kind %s in memory: run clusterluck drain %[1]s",
				cli.Safe(node), cli.Count(k.Active+k.Dormant+k.Moving, "state"), cli.Line(k.Kind)))
		}
	}
	return risks
}

// MinimumRisks reports a restart that would stop the other members from routing keys.
func MinimumRisks(node string, members, minimum int) []string {
	if minimum <= 1 || members > minimum {
		return nil
	}
	return []string{fmt.Sprintf("without %s, fewer than the minimum of %d members would be live", cli.Safe(node), minimum)}
}
