package settings

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// Unknown returns, in sorted order, the keys of the file that are neither a command's section
// nor a flag of any command. These are usually typos.
func (c *Config) Unknown(root *cobra.Command) (keys []string) {
	known := map[string]bool{contextKey: true, contextsKey: true}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			known[sub.Name()] = known[sub.Name()] || isObject(c.top[sub.Name()])
			visit(sub)
		}
		for key := range c.top {
			known[key] = known[key] || cmd.Flag(key) != nil || cmd.PersistentFlags().Lookup(key) != nil
		}
	}
	visit(root)
	for key := range c.top {
		if !known[key] {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// UnknownVariables returns a warning for each CLUSTERLUCK_ variable in environ that sets no flag
// of any command.
func UnknownVariables(environ []string, root *cobra.Command) []string {
	// A program that uses package service may run in the same environment, and reads the first
	// three. The nodes of demo, soak and chaos read the fourth.
	flags := []string{"shutdown-delay", "drain-timeout", "no-network", "stage-cookie"}
	add := func(f *pflag.Flag) { flags = append(flags, f.Name) }
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(add)
		cmd.PersistentFlags().VisitAll(add)
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)
	return nodeconf.UnknownVariables(environ, flags)
}
