//go:build mysql && linux

package stores_test

import (
	"fmt"
	"testing"
)

func TestMySQLReplicasNeedOnlyTheDatabase(t *testing.T) {
	s := newMySQL(t)
	checkReplicas(t, s.config().FormatDSN(), func() string {
		execute(t, s.open(t), "CREATE DATABASE staging")
		options := fmt.Sprintf("--no-defaults -h127.0.0.1 -P%d -uadmin -p%s", s.port, s.password)
		must(t, s.box.Run("sh", "-ec", fmt.Sprintf("mysqldump %s --single-transaction app >dump; mysql %[1]s staging <dump", options)))
		staging := s.config()
		staging.DBName = "staging"
		return staging.FormatDSN()
	})
}

func TestMySQLJobsRunOnce(t *testing.T) {
	t.Run("rollout", func(t *testing.T) { checkRolloutRunsJobsOnce(t, newMySQL(t).config().FormatDSN()) })
	t.Run("separated", func(t *testing.T) { checkSeparatedReplicasRunJobsOnce(t, newMySQL(t).config().FormatDSN()) })
	t.Run("stop", func(t *testing.T) { checkStopOfAllRunsHandlersOnce(t, newMySQL(t).config().FormatDSN()) })
}
