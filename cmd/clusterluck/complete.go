package main

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
)

// completionTime is what looking for ids may take while somebody waits with a finger on Tab.
const completionTime = 500 * time.Millisecond

// glance asks the node something for a completion. There is nobody to tell why there is no
// answer.
func (e *env) glance(f func(context.Context, *client.Client) error) {
	// Cobra parses the flags of the line to complete after fill has run.
	if host, port, err := net.SplitHostPort(e.target.hostname); err == nil {
		e.target.hostname = host
		e.target.port, _ = strconv.Atoi(port) // an invalid port completes nothing
	}
	e.target.timeout = min(e.target.timeout, completionTime)
	_ = e.ask(context.Background(), f)
}

// completeNode completes an argument that is the id of a member, if the node answers soon.
func (e *env) completeNode(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return e.completeNodes(cmd, args, begun)
}

// completeNodes completes any number of ids.
func (e *env) completeNodes(_ *cobra.Command, args []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
	e.glance(func(ctx context.Context, c *client.Client) error {
		members, err := c.Members(ctx)
		for _, m := range members {
			if !slices.Contains(args, m.ID) {
				ids = append(ids, m.ID)
			}
		}
		return err
	})
	return ids, cobra.ShellCompDirectiveNoFileComp
}

// completeMembers completes the words that pick selects from the members.
func (e *env) completeMembers(pick func(m membership.Member, self bool) string) (words []string, _ cobra.ShellCompDirective) {
	e.glance(func(ctx context.Context, c *client.Client) error {
		members, err := c.Members(ctx)
		for _, m := range members {
			if word := pick(m, m.ID == c.Node); word != "" && word == cli.Line(word) {
				words = append(words, word)
			}
		}
		return err
	})
	return words, cobra.ShellCompDirectiveNoFileComp
}

// completeAddress completes the arguments of a verb that names nodes: IDs, addresses and weights.
// A host that has been begun continues in the form ID HOST PORT.
func (e *env) completeAddress(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	verb, n := cmd.Name(), len(args)
	switch {
	case n == 0 && verb == "meet":
		return e.completeMembers(func(m membership.Member, self bool) string {
			if begun != "" && strings.HasPrefix(m.ID, begun) {
				return m.ID
			}
			return when(!self, m.Addr)
		})
	case n == 0, verb == "minsert" && hasPort(args[n-1]):
		return e.completeNodes(cmd, args, begun)
	}
	words, directive := e.completeMembers(func(m membership.Member, _ bool) string {
		a := addressOf(m)
		switch {
		case n > 1 && args[n-2] == m.ID && args[n-1] == a.Host:
			return strconv.Itoa(a.Port)
		case args[n-1] != m.ID:
			return ""
		case verb == "remove", begun != "" && strings.HasPrefix(a.Host, begun):
			return a.Host
		case verb == "update":
			return strconv.Itoa(m.Weight)
		}
		return when(verb != "mremove", m.Addr)
	})
	if len(words) == 0 && (verb == "mremove" || verb == "minsert" && n%3 == 0) {
		return e.completeNodes(cmd, args, begun)
	}
	return words, directive
}

// when returns word if ok, and otherwise the empty string.
func when(ok bool, word string) string {
	if ok {
		return word
	}
	return ""
}

// completeServer completes SERVER[@NODE], of the node that is asked up to the @.
func (e *env) completeServer(cmd *cobra.Command, args []string, begun string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if at := strings.LastIndex(begun, "@") + 1; at > 0 {
		names, directive := e.completeNodes(cmd, nil, "")
		for i, id := range names {
			names[i] = begun[:at] + id
		}
		return names, directive
	}
	e.glance(func(ctx context.Context, c *client.Client) error {
		servers, err := c.Servers(ctx)
		for _, s := range servers {
			names = append(names, s.Name)
		}
		return err
	})
	return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// choices are the values of flags that have few.
var choices = map[string][]string{
	"color":      {"auto", "always", "never"},
	"layout":     {"v1", "clusterluck"},
	"log-format": {"text", "json"},
	"output":     {string(cli.JSON), string(cli.Table), string(cli.NDJSON)},
	"role":       {"observer", "admin"},
}

// completeFlags has the values of flags complete, for a command line that asks for that alone:
// cobra keeps what it is told here for as long as the process runs.
func (e *env) completeFlags(cmd *cobra.Command) {
	if len(e.args) == 0 || !strings.HasPrefix(e.args[0], cobra.ShellCompRequestCmd) {
		return
	}
	for _, sub := range cmd.Commands() {
		e.completeFlags(sub)
	}
	complete := func(f *pflag.Flag) {
		values := cobra.NoFileCompletions
		switch kind, _ := pflag.UnquoteUsage(f); {
		case choices[f.Name] != nil:
			values = cobra.FixedCompletions(choices[f.Name], cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "context":
			values = e.completeContext
		case kind == "file" || kind == "folder":
			values = completeFile
		}
		_ = cmd.RegisterFlagCompletionFunc(f.Name, values) // it exists, and has none yet
	}
	cmd.LocalNonPersistentFlags().VisitAll(complete)
	cmd.PersistentFlags().VisitAll(complete)
}

// completeFile leaves an argument to the shell, which completes files.
func completeFile(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}
