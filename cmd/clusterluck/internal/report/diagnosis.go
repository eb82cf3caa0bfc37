package report

import (
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// A Diagnosis holds the problems of a census, as the live page finds them. Its exported fields are
// part of the JSON output of check and status.
type Diagnosis struct {
	Unhosted      []string       `json:"kinds_without_host,omitempty"`
	StoreFaults   []string       `json:"store_faults,omitempty"` // in words
	Parked        map[string]int `json:"parked,omitempty"`       // messages and alarms, by kind
	Paused        []string       `json:"paused_kinds,omitempty"`
	Undeliverable map[string]int `json:"undeliverable,omitempty"` // messages, by kind

	failures, notes []string
}

// Diagnose returns the problems of a cluster with the given members.
func (c Census) Diagnose(members []membership.Member) Diagnosis {
	d := Diagnosis{Parked: make(map[string]int), Undeliverable: make(map[string]int)}
	for _, p := range clusterhttp.Diagnose(members, c) {
		line := p.Text
		if p.Kind != "" { // it starts with the word "Kind", and not with an ID
			line = strings.ToLower(line[:1]) + line[1:]
		}
		lines := &d.notes
		switch p.Type {
		case "no-host":
			d.Unhosted = append(d.Unhosted, p.Kind)
			lines = &d.failures
		case "store-fault":
			d.StoreFaults = []string{line} // all kinds share it
			lines = &d.failures
		case "parked":
			d.Parked[p.Kind] = p.Rows
		case "undeliverable":
			d.Undeliverable[p.Kind] = p.Rows
		case "paused":
			d.Paused = append(d.Paused, p.Kind)
		}
		if !slices.Contains(*lines, line) {
			*lines = append(*lines, line)
		}
	}
	return d
}

// Failures describes the problems that make the cluster degraded.
func (d Diagnosis) Failures() []string { return d.failures }

// Notes describes the other problems.
func (d Diagnosis) Notes() []string { return d.notes }
