-- The schema of documents. The first host of a kind that has them runs it, unless the objects exist.
-- To run it yourself, follow the instructions in schema.sql.

-- The free space lets a document change within its page.
CREATE TABLE IF NOT EXISTS "clusterluck_entities_docs" (
	id      bytea PRIMARY KEY, -- that of the state
	kind    text NOT NULL,
	key     text NOT NULL,     -- with U+FFFD in place of U+0000 and invalid UTF-8
	raw_key bytea,             -- the exact key, if it differs
	doc     jsonb NOT NULL
) WITH (fillfactor = 90);

-- Applies the changes whose ids occur in written. The changes are a JSON array in UTF-8, and one without
-- a doc is a deletion. If the table rejects any, the SQLSTATE is P0D0C. The message then has the
-- cause for a single change, and otherwise the rejected ids.
CREATE OR REPLACE FUNCTION "clusterluck_entities_docs_v1"(written bytea, changes bytea) RETURNS boolean
LANGUAGE plpgsql
SET search_path FROM CURRENT SET lock_timeout = '500ms' SET plan_cache_mode = force_generic_plan SET jit = off
SET enable_seqscan = off SET enable_bitmapscan = off
AS $$
-- Revision 2.
DECLARE
	list     json;
	change   json;
	rejected text := '';
BEGIN
	list := convert_from(changes, 'UTF8')::json;
	WITH c AS (
		SELECT * FROM json_to_recordset(list) AS c (id bytea, kind bytea, key bytea, raw_key bytea, doc jsonb)
		WHERE position(c.id IN written) > 0
	), cleared AS (
		DELETE FROM "clusterluck_entities_docs" WHERE id = ANY (ARRAY(SELECT id FROM c WHERE doc IS NULL)))
	INSERT INTO "clusterluck_entities_docs" (id, kind, key, raw_key, doc)
	SELECT id, convert_from(kind, 'UTF8'), convert_from(key, 'UTF8'), raw_key, doc FROM c WHERE doc IS NOT NULL
	ON CONFLICT (id) DO UPDATE SET doc = excluded.doc;

	-- A deferred constraint would fail outside this function.
	SET CONSTRAINTS ALL IMMEDIATE;
	RETURN true;
EXCEPTION
	WHEN OTHERS OR assert_failure THEN
		-- A document can cause the errors of data, constraints and limits, and those that a trigger raises
		-- itself. The server's other classes, as for a missing table or column, are faults of the store.
		IF SQLSTATE ~ '^([0-5]|72|F0|HV|XX)' AND SQLSTATE !~ '^(2[0-3]|27|44|45|54)' THEN
			RAISE;
		END IF;
		IF list IS NULL OR json_array_length(list) <= 1 THEN
			RAISE '%', SQLERRM USING ERRCODE = 'P0D0C';
		END IF;
		FOR change IN SELECT json_array_elements(list) LOOP
			BEGIN
				PERFORM "clusterluck_entities_docs_v1"(written, convert_to(json_build_array(change)::text, 'UTF8'));
			EXCEPTION WHEN SQLSTATE 'P0D0C' THEN
				rejected := rejected || ' ' || (change->>'id');
			END;
		END LOOP;
		RAISE 'rejected documents:%', rejected USING ERRCODE = 'P0D0C';
END $$;
