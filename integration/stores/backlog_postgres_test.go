//go:build postgres && linux

package stores_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestPostgresBacklogThroughARollingRestart(t *testing.T) {
	server, table := newServer(t), newTable()
	checkBacklog(t, func() entity.Store { return openTx(t, server.open(t), table) })
}
