-- +goose Up
-- +goose StatementBegin
-- The states, the queue and their functions. On a database that has them, this blocks no statement.

CREATE TABLE IF NOT EXISTS "clusterluck_entities" (
	id      bytea PRIMARY KEY, -- SHA-256 of the kind's length as 8 big-endian bytes, the kind and the key
	kind    bytea NOT NULL,
	key     bytea NOT NULL,
	version bigint NOT NULL,
	state   bytea NOT NULL     -- empty for a deleted key
);

-- The index for scans. Building it would block writes, so a table that has rows needs
-- CREATE INDEX CONCURRENTLY instead. A whole kind could exceed the limit of an index entry.
DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM "clusterluck_entities") AND NOT EXISTS (
		SELECT FROM pg_index
		WHERE CASE indrelid WHEN '"clusterluck_entities"'::regclass THEN pg_get_indexdef(indexrelid) END LIKE '% btree (substr(kind, 1, 64), id)')
	THEN
		CREATE INDEX ON "clusterluck_entities" (substr(kind, 1, 64), id);
	END IF;
END $$;

-- ALTER TABLE and CREATE INDEX lock their table even if they have nothing to do.
DO $$
BEGIN
	IF (SELECT count(*) FROM pg_attribute WHERE attrelid = '"clusterluck_entities"'::regclass AND attname IN ('meta', 'deleted')) < 2 THEN
		SET LOCAL lock_timeout = '2s';
		ALTER TABLE "clusterluck_entities"
			ADD COLUMN IF NOT EXISTS meta bytea,
			ADD COLUMN IF NOT EXISTS deleted timestamptz; -- time of the last write, if that was a Commit of an empty state
	END IF;
END $$;

CREATE TABLE IF NOT EXISTS "clusterluck_entities_queue" (
	id       text COLLATE "C" PRIMARY KEY, -- for an alarm, the entity's id in hexadecimal
	kind     bytea NOT NULL,
	key      bytea NOT NULL,
	method   bytea NOT NULL,               -- empty for an alarm
	body     bytea NOT NULL,
	created  timestamptz NOT NULL,         -- for an alarm, its scheduled time
	due      timestamptz NOT NULL,
	attempts bigint NOT NULL DEFAULT 0
) WITH (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000);

DO $$
BEGIN
	IF (SELECT count(*) FROM pg_index WHERE indrelid = '"clusterluck_entities_queue"'::regclass
		AND indexrelid IN (to_regclass('"clusterluck_entities_queue_due"'), to_regclass('"clusterluck_entities_queue_age"'))) < 2
	THEN
		CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_due" ON "clusterluck_entities_queue" (kind, due);
		CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_age" ON "clusterluck_entities_queue" (kind, (method = ''), created);
	END IF;
END $$;

-- The functions exist for their settings. A plan that was cached while the queue was empty would
-- otherwise keep scanning all of it. A function whose arguments or results change gets a new name.

-- Applies a batch of writes. Write n expects version olds[n]. At starts[n], data holds its id,
-- states[n] bytes of state, and metas[n] bytes of meta. For a Swap, metas[n] is -1. The JSON
-- arrays list the new rows and the changes to the queue, each with the n of its write, or are NULL.
-- A new row with "omit" is only checked to be absent.
-- Returns the concatenated ids of the writes that succeeded, and the first version of a new row.
CREATE OR REPLACE FUNCTION "clusterluck_entities_commit_v1"(
	data bytea, olds bigint[], starts int[], states int[], metas int[],
	fresh json, consumed json, sent json, alarms json,
	OUT written bytea, OUT first_version bigint)
LANGUAGE plpgsql
SET search_path FROM CURRENT SET lock_timeout = '500ms' SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
AS $$
-- Revision 3.
DECLARE
	stale int[] := '{}'; -- the writes that consume a missing message
	done  int[];
BEGIN
	-- Starting at the time in microseconds keeps versions growing across a purge.
	first_version := extract(epoch FROM now()) * 1000000;

	-- The server compresses values above 2 kB, by default with pglz, which is many times slower.
	IF 2000 < ANY (states) OR 2000 < ANY (metas) THEN
		BEGIN
			SET LOCAL default_toast_compression = lz4;
		EXCEPTION WHEN undefined_object OR invalid_parameter_value THEN
			NULL; -- the server precedes PostgreSQL 14, or was built without lz4
		END;
	END IF;

	IF consumed IS NOT NULL THEN
		stale := ARRAY(
			SELECT c.n FROM json_to_recordset(consumed) AS c (n int, id text, kind bytea, key bytea)
			WHERE (SELECT q.kind = c.kind AND q.key = c.key FROM "clusterluck_entities_queue" AS q WHERE q.id = c.id FOR UPDATE) IS NOT TRUE);
	END IF;

	-- With a plain equality on t.id, statistics of a small table make a scan of its whole index look cheapest.
	-- A large state that is assigned to itself is not written again. The comparison must read it.
	WITH updated AS (
		UPDATE "clusterluck_entities" AS t SET
			version = t.version + 1,
			state   = CASE WHEN w.state > 16384 AND t.state = substring(data, w.start + 32, w.state) THEN t.state
				ELSE substring(data, w.start + 32, w.state) END,
			meta    = CASE WHEN w.meta < 0 THEN t.meta ELSE substring(data, w.start + 32 + w.state, w.meta) END,
			deleted = CASE WHEN w.meta >= 0 AND w.state = 0 THEN now() END
		FROM unnest(olds, starts, states, metas) WITH ORDINALITY AS w (old, start, state, meta, n)
		WHERE t.id = ANY (ARRAY[substring(data, w.start, 32)]) AND t.version = w.old AND w.old > 0 AND w.n <> ALL (stale)
		RETURNING w.n, t.id)
	SELECT array_agg(n), string_agg(id, ''::bytea) INTO done, written FROM updated;

	IF fresh IS NOT NULL THEN
		WITH w AS (
			SELECT f.*, substring(data, starts[n], 32) AS id, starts[n] AS start, states[n] AS state, metas[n] AS meta
			FROM json_to_recordset(fresh) AS f (n int, kind bytea, key bytea, omit boolean) WHERE n <> ALL (stale)
		), inserted AS (
			INSERT INTO "clusterluck_entities" (id, kind, key, version, state, meta, deleted)
			SELECT id, kind, key, CASE WHEN meta < 0 THEN 1 ELSE first_version END, substring(data, start + 32, state),
				CASE WHEN meta >= 0 THEN substring(data, start + 32 + state, meta) END,
				CASE WHEN meta >= 0 AND state = 0 THEN now() END
			FROM w WHERE omit IS NOT TRUE ON CONFLICT (id) DO NOTHING RETURNING id)
		SELECT done || array_agg(n), coalesce(written, '') || coalesce(string_agg(id, ''::bytea), '') INTO done, written
		FROM w WHERE CASE
			WHEN omit THEN (SELECT true FROM "clusterluck_entities" AS t WHERE t.id = ANY (ARRAY[w.id])) IS NULL
			ELSE id IN (SELECT id FROM inserted) -- as a join, this would be a nested loop
		END;
	END IF;

	IF consumed IS NOT NULL THEN
		DELETE FROM "clusterluck_entities_queue" WHERE id = ANY (ARRAY(
			SELECT c.id FROM json_to_recordset(consumed) AS c (n int, id text) WHERE c.n = ANY (done)));
	END IF;

	IF sent IS NOT NULL THEN
		INSERT INTO "clusterluck_entities_queue" (id, kind, key, method, body, created, due)
		SELECT id, kind, key, method, body, now(), now() + interval '2 seconds'
		FROM json_to_recordset(sent) AS s (n int, id text, kind bytea, key bytea, method bytea, body bytea) WHERE n = ANY (done);
	END IF;

	IF alarms IS NOT NULL THEN
		WITH a AS (
			SELECT * FROM json_to_recordset(alarms) AS a (n int, id text, kind bytea, key bytea, due timestamptz) WHERE n = ANY (done)
		), cleared AS (
			DELETE FROM "clusterluck_entities_queue" WHERE id = ANY (ARRAY(SELECT id FROM a WHERE due IS NULL)))
		INSERT INTO "clusterluck_entities_queue" (id, kind, key, method, body, created, due)
		SELECT id, kind, key, '', '', due, due FROM a WHERE due IS NOT NULL
		ON CONFLICT (id) DO UPDATE SET created = excluded.created, due = excluded.due, attempts = 0;
	END IF;
END $$;

-- Returns the earliest due rows of a kind, until their bodies reach 4 MiB, and postpones them.
-- Hosts of earlier releases need it.
CREATE OR REPLACE FUNCTION "clusterluck_entities_claim_v1"(of_kind bytea, most bigint)
RETURNS TABLE (id text, key bytea, method bytea, body bytea, created timestamptz, due timestamptz, attempts bigint)
LANGUAGE plpgsql
SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	UPDATE "clusterluck_entities_queue"
	SET due = now() + interval '1 second' * least(2 ^ least(attempts, 12), 3600), attempts = attempts + 1
	WHERE id = ANY (ARRAY(
		SELECT id FROM (
			SELECT id, sum(size) OVER (ROWS UNBOUNDED PRECEDING) - size AS before FROM (
				SELECT id, length(body) AS size FROM "clusterluck_entities_queue" WHERE kind = of_kind AND due <= now()
				ORDER BY due LIMIT most FOR UPDATE SKIP LOCKED) AS earliest
		) AS sized WHERE before < 4 << 20))
	RETURNING id, key, method, body, created, due, attempts;
END $$;

-- Counts a kind's messages or late alarms, and returns the age of the oldest in microseconds.
CREATE OR REPLACE FUNCTION "clusterluck_entities_count_v1"(of_kind bytea, alarms boolean, most bigint, OUT total bigint, OUT age bigint)
LANGUAGE plpgsql STABLE
SET search_path FROM CURRENT SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
AS $$
BEGIN
	SELECT count(*), coalesce(extract(epoch FROM now() - min(created)) * 1000000, 0) INTO total, age FROM (
		SELECT created FROM "clusterluck_entities_queue" WHERE kind = of_kind AND (method = '') = alarms AND created <= now()
		ORDER BY created LIMIT most) AS oldest;
END $$;
-- +goose StatementEnd
