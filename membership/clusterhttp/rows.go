package clusterhttp

// This file renders the rows of the page's tables, for a browser that runs no script.

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
)

func problemItem(text string) markup { return compose("<li>%v</li>", text) }

func poolRow(p pool) markup {
	var shares []string
	for _, m := range p.Members {
		shares = append(shares, safeLine(m.ID)+" "+percent(m.Share))
	}
	return compose("<tr>%v%v%v</tr>",
		cell(safeLine(p.Name)),
		cell(compose("%v serving, %v drained", len(p.Members), len(p.Drained))),
		cell(cmp.Or(strings.Join(shares, ", "), "none")))
}

func storeRow(s StoreStats) markup {
	size := markup("unknown")
	if !s.SizeUnknown {
		size = compose("about %v keys, %v bytes", s.Keys, s.Bytes)
	}
	return compose("<tr>%v%v%v%v%v</tr>",
		cell(safeLine(s.Name)), cell(s.State), numberCell(markupIf(s.Copies > 0, escaped(s.Copies))), cell(size),
		cell(cmp.Or(safeList(s.Nodes), "none")))
}

func kindRow(k kindTotal) markup {
	hosts := compose("%v serving, %v drained, %v without a store, %v unknown", k.Hosts, k.Draining, k.WithoutStore, k.Unknown)
	figures := cell("unknown") + cell("unknown") + cell("unknown")
	if k.Hosts+k.Draining+k.WithoutStore > 0 {
		total := membership.EntityStats{
			Store: k.Store, Active: k.Active, Dormant: k.Dormant, Waiting: k.Waiting, BacklogUnknown: k.BacklogUnknown,
			Messages: k.Messages, LateAlarms: k.LateAlarms, Parked: k.Parked, Paused: k.Paused,
		}
		figures = countsCell(total) + cell(compose("slowest %v", k.Slowest)) + backlogCell(total)
	}
	return compose("<tr>%v%v%v</tr>", cell(safeLine(k.Kind)), cell(hosts), figures)
}

func memberRow(m member) markup {
	return compose(`<tr class="%v">%v%v%v%v%v%v%v</tr>`, m.Status,
		cell(safeLine(m.ID)), cell(words(m.Status)), numberCell(percent(m.Share)), numberCell(m.Weight),
		cell(safeLine(m.Addr)), cell(safeLine(m.Zone)), cell(safeList(m.Pools)))
}

// leaverRow is like memberRow for a node that is out of its ring, and so lists only itself.
func leaverRow(m member) markup {
	m.Status = "removed"
	return memberRow(m)
}

func entityRow(e membership.EntityStats) markup {
	return compose("<tr>%v%v%v%v%v%v</tr>",
		cell(escaped(safeLine(e.Kind))+markupIf(e.Draining, " (draining)")),
		countsCell(e),
		cell(compose("%v calls, slowest %v", e.Calls, e.Slowest)),
		backlogCell(e),
		cell(compose("%v moving, %v in, %v out", e.Moving, e.MovedIn, e.MovedOut)),
		cell(compose("%v merged, %v discarded, %v expired, %v conflicts, %v refused, %v crashed, %v killed",
			e.Merged, e.Discarded, e.Expired, e.Conflicts, e.Refused, e.Crashed, e.Killed)))
}

func linkRow(l membership.Link) markup {
	status := cmp.Or(safeLine(l.Error), "not connected")
	switch {
	case l.Via != "":
		status = "relayed by " + safeLine(l.Via)
	case l.Connected:
		status = "connected"
	}
	return compose("<tr>%v%v%v%v%v%v</tr>",
		cell(safeLine(l.Node)), cell(status), numberCell(markupIf(l.RoundTrip != 0, escaped(l.RoundTrip))),
		numberCell(l.Queued), numberCell(l.Calls), cell(safeLine(l.Addr)))
}

func serverRow(s server) markup {
	name := safeLine(s.Name)
	if s.Children > 0 {
		name = safeLine(fmt.Sprintf("%s (children: %d)", s.Name, s.Children))
	}
	return compose("<tr>%v%v%v%v%v%v</tr>", cell(name),
		numberCell(s.Waiting), numberCell(s.Handled), numberCell(s.Failed), numberCell(s.Lost), numberCell(s.Crashes))
}

func countsCell(e membership.EntityStats) markup {
	if e.Store {
		return cell(compose("%v active, the rest in the store", e.Active))
	}
	return cell(compose("%v active, %v dormant", e.Active, e.Dormant))
}

func backlogCell(e membership.EntityStats) markup {
	queue := markup("queue unknown")
	if !e.BacklogUnknown {
		queue = compose("%v messages, %v late alarms", e.Messages, e.LateAlarms)
		queue += markupIf(e.Parked != 0, compose(", %v parked", e.Parked))
	}
	return cell(compose("%v waiting, %v%v", e.Waiting, queue, markupIf(e.Paused, ", paused")))
}

func cell(content any) markup { return compose("<td>%v</td>", content) }

func numberCell(content any) markup { return compose(`<td class="n">%v</td>`, content) }

// safeList joins names that users have chosen.
func safeList(names []string) string {
	safe := make([]string, len(names))
	for i, name := range names {
		safe[i] = safeLine(name)
	}
	return strings.Join(safe, ", ")
}
