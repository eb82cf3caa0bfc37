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
	if active := activeNodes(t.Nodes, t.Partitions); len(active) < len(t.Nodes) {
		e.note("%s: using %d of %d nodes; the others hold no partition, and count as drained", t.Name, len(active), len(t.Nodes))
		t.Nodes = active
	}
	if t.Options.Layout != hashring.V1 {
		e.note("%s: warning: the file has layout %v, but the algorithm ring has layout v1; run --algo %[2]v measures the other", t.Name, t.Options.Layout)
	}
	return t, nil
}

// warnOfUnknownZones warns of each input whose format cannot hold the zones on which the figures
// for that many replicas depend.
func (e *env) warnOfUnknownZones(replicas int, inputs ...*topology.Topology) {
	for _, t := range slices.Compact(inputs) {
		if !t.ZonesUnknown || replicas == 1 {
			continue
		}
		remedy := `if the nodes have any, list them as "id weight zone"`
		if t.Cluster {
			remedy = "if the cluster has any, use the output of clusterluck members"
		}
		e.note("%s: warning: this format has no zones, so the replica figures assume none; %s", t.Name, remedy)
	}
}

// activeNodes returns the nodes that are not drained in table, which may be nil. A table does not
// record a drain, so an empty node counts as drained unless the table is too small for all nodes.
func activeNodes(nodes []hashring.Node, table *hashring.PartitionTable) []hashring.Node {
	if table == nil || table.Partitions()*table.Replicas() < table.Len() {
		return nodes
	}
	holds := make(map[string]bool)
	var replicas []string
	for partition := range table.Partitions() {
		replicas = table.AppendReplicas(replicas[:0], partition)
		for _, id := range replicas {
			holds[id] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n hashring.Node) bool { return !holds[n.ID] })
}
