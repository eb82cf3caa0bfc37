package mysqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// minPacket is the least max_allowed_packet. A statement has a few MiB, which escaping can double.
const minPacket = 16 << 20

// redoLog is a status, which ALTER INSTANCE turns off for a bulk load.
const redoLog = "Innodb_redo_log_enabled"

// settings holds variables of a session, with their values in upper case. It omits those that the server lacks.
type settings map[string]string

// readSettings returns the result of a SHOW statement.
func readSettings(ctx context.Context, db *sqlbase.DB, statement string) (settings, error) {
	return sqlbase.Read(ctx, db, func(ctx context.Context, session *sqlbase.Session) (settings, error) {
		s := make(settings)
		_, err := sqlbase.Query(ctx, session.Conn, func(rows *sql.Rows, name *string) error {
			var value sql.NullString
			err := rows.Scan(name, &value)
			s[*name] = strings.ToUpper(value.String)
			return err
		}, statement)
		if s.readOnly() {
			session.Spoil() // the next attempt may reach a new primary
		}
		return s, err
	})
}

// differs reports whether the server has the variable, with none of the given values.
func (s settings) differs(name string, values ...string) bool {
	value, ok := s[name]
	return ok && !slices.Contains(values, value)
}

func (s settings) readOnly() bool {
	return s.differs("read_only", "OFF", "0") || s.differs("innodb_read_only", "OFF", "0")
}

// check returns an error that names the first unsafe setting.
func (s settings) check(c Config) error {
	// These are the reasons that several rules share.
	const (
		lossy = "a crash could lose acknowledged updates"
		dirty = "a read could return an update that is then rolled back"
		text  = "keys and documents would be converted"
		open  = "a statement would leave a transaction open"
		stale = "another member of the group could serve stale reads"
	)
	grouped := s["group_replication_group_name"] != "" // the server uses group replication
	logged := s.differs("log_bin", "OFF", "0")         // the server writes a binary log
	packet, err := strconv.Atoi(s["max_allowed_packet"])
	smallPacket := err == nil && packet < minPacket // a variable that s lacks passes, as in the other rules
	modes := strings.Split(s["sql_mode"], ",")

	// Some rules accept more values than their message asks for. In MariaDB, innodb_flush_log_at_trx_commit = 3 also
	// flushes each commit. The default sql_select_limit is the largest uint64. An empty or binary
	// character_set_results converts nothing.
	for _, rule := range []struct {
		name         string
		unsafe       bool
		want, reason string
	}{
		{"innodb_flush_log_at_trx_commit", s.differs("innodb_flush_log_at_trx_commit", "1", "3"), "1", lossy},
		{"innodb_flush_method", slices.Contains([]string{"NOSYNC", "LITTLESYNC"}, s["innodb_flush_method"]), "O_DIRECT or fsync", lossy},
		{redoLog, s.differs(redoLog, "ON"), "ON", lossy},
		{"sql_log_bin", logged && s.differs("sql_log_bin", "ON", "1"), "ON", "no replica would receive the updates"},
		{"sync_binlog", logged && s.differs("sync_binlog", "1"), "1", lossy},
		{"binlog_format", logged && s["binlog_format"] == "STATEMENT", "ROW", "a replica could differ from the primary"},
		{"wsrep_on", s.differs("wsrep_on", "OFF"), "OFF", "another member of the Galera cluster could serve stale reads"},
		{"group_replication_single_primary_mode", grouped && s["group_replication_single_primary_mode"] == "OFF", "ON", stale},
		{"group_replication_consistency", grouped && s["group_replication_consistency"] == "EVENTUAL", "BEFORE_ON_PRIMARY_FAILOVER", stale},
		{"max_allowed_packet", smallPacket, "at least 16M", "a large commit would fail"},
		{"autocommit", s.differs("autocommit", "ON", "1"), "ON", open},
		{"completion_type", s.differs("completion_type", "NO_CHAIN"), "NO_CHAIN", open},
		{"transaction_isolation", s["transaction_isolation"] == "READ-UNCOMMITTED", "any other level", dirty},
		{"tx_isolation", s["tx_isolation"] == "READ-UNCOMMITTED", "any other level", dirty},
		{"sql_select_limit", s.differs("sql_select_limit", "18446744073709551615", "0"), "DEFAULT", "a read could miss a key"}, // Vitess reports 0
		{"sql_mode", slices.Contains(modes, "EMPTY_STRING_IS_NULL"), "no EMPTY_STRING_IS_NULL", "a deletion would fail"},
		{"sql_mode", slices.Contains(modes, "ORACLE"), "no ORACLE", "statements would have another meaning"},
		{"character_set_client", s.differs("character_set_client", "UTF8MB4"), "utf8mb4", text},
		{"character_set_connection", s.differs("character_set_connection", "UTF8MB4"), "utf8mb4", text},
		{"character_set_results", s.differs("character_set_results", "UTF8MB4", "BINARY", ""), "utf8mb4", text},
	} {
		if rule.unsafe {
			return fmt.Errorf("%s is %s, want %s: %s", rule.name, s[rule.name], rule.want, rule.reason)
		}
	}
	if s.readOnly() && !c.AllowReadOnly {
		return errReplica
	}
	return nil
}

// checkShards makes the checks that the session's variables do not cover. On a single server it checks that the redo
// log is on. On Vitess it checks the settings of each shard's server, which may differ.
func (s *Store) checkShards(ctx context.Context) error {
	if !s.engine.vitess() {
		status, err := readSettings(ctx, s.shards.all()[0].db, `SHOW GLOBAL STATUS LIKE '`+redoLog+`'`)
		if err != nil {
			return err
		}
		return status.check(s.engine.config)
	}

	_, err := s.shards.askAll(ctx, reading(func(c conn) (struct{}, error) {
		var flush, sync, packet, isolation string

		// c.ask evaluates expressions on the server that holds a row ID, so the shard's first ID selects its server.
		err := c.ask(c.shard.first, `@@global.innodb_flush_log_at_trx_commit, @@global.sync_binlog, @@global.max_allowed_packet, @@global.transaction_isolation`,
			&flush, &sync, &packet, &isolation)
		if err != nil {
			return struct{}{}, err
		}

		// With several shards, each server must use READ COMMITTED. The stricter levels take gap locks, and no server
		// detects a deadlock that spans shards. The store cannot set the level itself: the gateway would ask one shard
		// about the setting, so every commit would depend on that shard.
		//
		// AllowReadOnly waives the rule, because it is meant for a store that entity.CopyStore only copies from.
		needsReadCommitted := len(s.shards.all()) > 1 && !s.engine.config.AllowReadOnly
		if needsReadCommitted && isolation != "READ-COMMITTED" {
			return struct{}{}, fmt.Errorf("transaction_isolation is %s, want READ-COMMITTED in the configuration of each shard's MySQL: "+
				"gap locks would stall the commits that span shards", isolation)
		}

		// The rule for sync_binlog applies only if the binary log is on, so assume that it is.
		ofShard := settings{"log_bin": "ON", "innodb_flush_log_at_trx_commit": flush, "sync_binlog": sync, "max_allowed_packet": packet}
		return struct{}{}, ofShard.check(s.engine.config)
	}))
	return err
}
