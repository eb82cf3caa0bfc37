package entities

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A hostNeededError is the failure of a command that only a host of its kind can execute.
type hostNeededError struct {
	cause  error
	remedy string
}

func (e *hostNeededError) Error() string {
	return fmt.Sprintf("%v; this command needs a host of the kind: %s", e.cause, e.remedy)
}

func (e *hostNeededError) Unwrap() error { return e.cause }

// explainNoReplica adds the remedy to the error of a command that has reached no instance.
func explainNoReplica(err error) error {
	if !errors.Is(err, client.ErrNoReplica) {
		return err
	}
	return &hostNeededError{err, "start one, or run the command where a replica's address can be reached"}
}

// explainNoHost adds the remedy to the error of a request for which the ring of c has no host.
func explainNoHost(ctx context.Context, c *client.Client, err error) error {
	if !errors.Is(err, entity.ErrNoHost) {
		return err
	}
	remedy := "start one"
	if others := separatedReplicas(ctx, c); others != "" {
		remedy += ", or select a separated replica with " + others
	}
	return &hostNeededError{err, remedy}
}

// separatedReplicas returns the flags that select the registered instances outside the ring of c, one for each
// set of kinds. It returns "" if there are none, or if that is unknown.
func separatedReplicas(ctx context.Context, c *client.Client) string {
	if c.Database() == nil {
		return ""
	}
	members, err := c.Members(ctx)
	if err != nil {
		return ""
	}
	var flags []string
	listed := make(map[string]bool)
	for _, r := range c.Database().Guest.Replicas() {
		connected := slices.ContainsFunc(members, func(m membership.Member) bool { return m.ID == r.ID && m.Status == membership.StatusAlive })
		kinds := strings.Join(r.Kinds, ", ")
		if !connected && kinds != "" && !listed[kinds] {
			listed[kinds] = true
			flags = append(flags, fmt.Sprintf("-H %s (%s)", cli.Line(r.Addr), cli.Line(kinds)))
		}
	}
	return strings.Join(flags, " or ")
}
