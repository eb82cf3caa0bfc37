package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// addTopology defines --topology as an alternative to the flags in replaces, from
// which the command otherwise generates its nodes.
func addTopology(cmd *cobra.Command, path *string, replaces ...string) {
	cmd.Flags().StringVar(path, "topology", "", "topology `file` with your nodes, instead of --"+strings.Join(replaces, ", --")+"; see plan --help")
	// A global value is meant for replay and verify, which have no other source of nodes.
	annotate(cmd, annotateOwn, "yes", "topology")
	// The command line overrides a configured value of either kind.
	annotate(cmd, annotateInstead, strings.Join(replaces, " "), "topology")
	annotate(cmd, annotateInstead, "topology", replaces...)
	for _, name := range replaces {
		cmd.MarkFlagsMutuallyExclusive("topology", name)
	}
}

// readNodes reads the --topology of run or tune, whose keys come from k.
func (e *env) readNodes(path string, k keyFlags) (*topology.Topology, error) {
	if err := onceStdin(path, k.spec); err != nil {
		return nil, err
	}
	t, err := e.readTopology(path, ringFlags{})
	if err != nil {
		return nil, err
	}
	if active := activeNodes(t); len(active) < len(t.Nodes) {
		e.note("%s: using %d of %d nodes; the others hold no partition, and count as drained", t.Name, len(active), len(t.Nodes))
		t.Nodes = active
	}
	if t.Options.Layout != hashring.V1 {
		e.note("%s: warning: the file has layout %v, but the algorithm ring has layout v1; run --algo %[2]v measures the other", t.Name, t.Options.Layout)
	}
	return t, nil
}

// activeNodes returns the nodes of t without those that are drained. A partition table does not
// record a drain, so an empty node counts as drained unless the table is too small for all nodes.
func activeNodes(t *topology.Topology) []hashring.Node {
	table := t.Partitions
	if table == nil || table.Partitions()*table.Replicas() < table.Len() {
		return t.Nodes
	}
	holds := make(map[string]bool)
	var replicas []string
	for partition := range table.Partitions() {
		replicas = table.AppendReplicas(replicas[:0], partition)
		for _, id := range replicas {
			holds[id] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(t.Nodes), func(n hashring.Node) bool { return !holds[n.ID] })
}
