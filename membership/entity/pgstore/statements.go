package pgstore

import "strings"

// statements holds the SQL of a store, with the names of its table filled in.
type statements struct {
	load, scan, insert, update, swapMany                    string
	fetch, commitMany, claim, backlog, pending, retry, drop string // need the schema of NewTx
}

func newStatements(t table) *statements {
	fill := strings.NewReplacer(
		"{table}", t.quoted(""), "{queue}", t.quoted("_queue"),
		"{commit}", t.quoted("_commit_v1"), "{claim}", t.quoted("_claim_v1"), "{count}", t.quoted("_count_v1"),
		"{message}", "id, key, method, body, created, due, attempts",
		// Arrays travel as text, because database/sql has no portable way to pass them.
		"{rows}", "$2::text::bigint[], $3::text::int[], $4::text::int[], $5::text::int[]",
		// A row that another session has locked must not hold up its batch and its connection for long.
		// Unlike a cancellation, this timeout cannot interrupt a commit.
		"{bounded}", "(SELECT set_config('lock_timeout', '500ms', true)) IS NOT NULL",
	).Replace
	return &statements{
		// The join yields a row for a missing key too, which a standby may not have received yet.
		load: fill(`SELECT state, coalesce(version, 0), pg_is_in_recovery()
			FROM (SELECT 1) AS one LEFT JOIN {table} AS t ON id = $1`),
		fetch: fill(`SELECT state, meta, coalesce(version, 0), pg_is_in_recovery()
			FROM (SELECT 1) AS one LEFT JOIN {table} AS t ON id = $1`),

		// The last examined row is returned even if it is unwanted, for the cursor.
		scan: fill(`SELECT id, key, CASE WHEN size > 0 THEN state END, n = 4096 FROM (
				SELECT *, row_number() OVER w AS n, sum(size) OVER w - size AS before FROM (
					SELECT id, key, state, CASE WHEN kind = $2 AND length(state) > 0 THEN length(key) + length(state) ELSE 0 END AS size
					FROM {table} WHERE id > $1 ORDER BY id LIMIT 4096
				) AS examined WINDOW w AS (ORDER BY id ROWS UNBOUNDED PRECEDING)
			) AS numbered WHERE (size > 0 OR n = 4096) AND before < $4 ORDER BY id LIMIT $3`),

		insert: fill(`INSERT INTO {table} (id, state, kind, key, version)
			SELECT $1::bytea, $2::bytea, $3::bytea, $4::bytea, 1 WHERE {bounded} ON CONFLICT (id) DO NOTHING`),
		update: fill(`UPDATE {table} SET state = $2, version = version + 1 WHERE id = $1 AND version = $3 AND {bounded}`),

		// An upsert always uses the index, whereas a join that was planned while the table was small keeps
		// scanning all of it. An update proposes its negated old version. If the row is missing, so that
		// this is inserted, the division fails the statement, and the writes are repeated singly.
		swapMany: fill(`WITH written AS (
				INSERT INTO {table} AS t (id, state, kind, key, version)
				SELECT substring($1::bytea, start, 32), substring($1::bytea, start + 32, state),
					substring($1::bytea, start + 32 + state, kind), substring($1::bytea, start + 32 + state + kind, key),
					CASE old WHEN 0 THEN 1 ELSE -old END
				FROM unnest({rows}, $6::text::int[]) AS w (old, start, state, kind, key) WHERE {bounded}
				ON CONFLICT (id) DO UPDATE SET state = excluded.state, version = t.version + 1 WHERE t.version = -excluded.version
				RETURNING id, version
			) SELECT string_agg(id, ''::bytea), coalesce(min(1 / (version > 0)::int), 1) FROM written`),
		commitMany: fill(`SELECT * FROM {commit}($1, {rows}, $6::text::json, $7::text::json, $8::text::json, $9::text::json)`),

		claim:   fill(`SELECT {message} FROM {claim}($1, $2)`),
		backlog: fill(`SELECT m.total, a.total, m.age, a.age FROM {count}($1, false, $2) AS m, {count}($1, true, $2) AS a`),
		pending: fill(`(SELECT {message} FROM {queue} WHERE kind = $1 AND (method = '') = false ORDER BY created LIMIT $2) UNION ALL
			(SELECT {message} FROM {queue} WHERE kind = $1 AND (method = '') = true AND created <= now() ORDER BY created LIMIT $2)
			ORDER BY created LIMIT $2`),
		retry: fill(`UPDATE {queue} SET due = greatest(now(), CASE WHEN method = '' THEN created END), attempts = 0 WHERE id = $1`),
		drop:  fill(`DELETE FROM {queue} WHERE id = $1`),
	}
}
