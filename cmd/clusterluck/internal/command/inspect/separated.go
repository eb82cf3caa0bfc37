package inspect

import (
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/membership"
)

// noteSeparated tells the user if the database of c has instances that are not among members. Otherwise the
// ring of one separated instance would look like the whole service.
func noteSeparated(e *app.Env, c *client.Client, members []membership.Member) {
	if note := describeSeparated(c, members); note != "" {
		e.Note("%s", note)
	}
}

// describeSeparated counts the registered instances that are not among members. It returns "" if there are none.
func describeSeparated(c *client.Client, members []membership.Member) string {
	if c.Database() == nil {
		return ""
	}
	outside := 0
	for _, r := range c.Database().Guest.Replicas() {
		if !slices.ContainsFunc(members, func(m membership.Member) bool { return m.ID == r.ID }) {
			outside++
		}
	}
	if outside == 0 {
		return ""
	}
	return fmt.Sprintf("the database has %s outside this node's ring: see clusterluck check", cli.Count(outside, "replica"))
}
