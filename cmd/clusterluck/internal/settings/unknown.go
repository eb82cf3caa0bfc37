package settings

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// Unknown returns a warning, in sorted order, for each key of the file that has no effect. These are usually typos.
// A key at the top level must be a command's section or a flag of any command, one in a section must be a flag of
// that command or of a subcommand, and one in a context must be a flag of any.
func (c *Config) Unknown(root *cobra.Command) (warnings []string) {
	byName := make(map[string][]*cobra.Command) // a section serves all commands of its name, and their subcommands
	var all []*cobra.Command
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		all = append(all, cmd)
		for c := cmd; c.HasParent(); c = c.Parent() {
			byName[c.Name()] = append(byName[c.Name()], cmd)
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)

	check := func(in object, commands []*cobra.Command, format, name string) {
		for key := range in {
			if !hasFlag(commands, key) {
				warnings = append(warnings, fmt.Sprintf(format, key, name))
			}
		}
	}
	for key, raw := range c.top {
		// Finder.Fill reports a value that should be an object.
		switch in, _ := c.top.object(key); {
		case key == contextsKey:
			for name := range in {
				context, _ := in.object(name)
				check(context, all, "%q in the context %q is not a flag", name)
			}
		case byName[key] != nil && isObject(raw):
			check(in, byName[key], "%q in the section %q is not a flag of that command", key)
		case key != contextKey && !hasFlag(all, key):
			warnings = append(warnings, fmt.Sprintf("%q is neither a flag nor a command section", key))
		}
	}
	slices.Sort(warnings)
	return warnings
}

func hasFlag(commands []*cobra.Command, name string) bool {
	return slices.ContainsFunc(commands, func(cmd *cobra.Command) bool { return cmd.Flag(name) != nil })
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
