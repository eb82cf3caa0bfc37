package app

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
)

// completionTime limits the requests for a shell completion, during which the user is
// waiting.
const completionTime = 500 * time.Millisecond

// AskBriefly is like [Env.Ask] for a completion: it has a short timeout, and ignores errors.
func (e *Env) AskBriefly(f func(context.Context, *client.Client) error) {
	// Cobra parses the flags of the line to complete after fill has run.
	if host, port, err := net.SplitHostPort(e.Target.Hostname); err == nil {
		e.Target.Hostname = host
		e.Target.Port, _ = strconv.Atoi(port) // an invalid port completes nothing
	}
	e.Target.Timeout = min(e.Target.Timeout, completionTime)
	_ = e.Ask(context.Background(), f)
}

// CompleteNode completes a member ID as the first argument, if the node replies within
// completionTime.
func (e *Env) CompleteNode(cmd *cobra.Command, args []string, begun string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return e.CompleteNodes(cmd, args, begun)
}

// CompleteNodes completes any number of member IDs, omitting those already given.
func (e *Env) CompleteNodes(_ *cobra.Command, args []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
	e.AskBriefly(func(ctx context.Context, c *client.Client) error {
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

// CompleteFile lets the shell complete an argument as a file name.
func CompleteFile(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}
