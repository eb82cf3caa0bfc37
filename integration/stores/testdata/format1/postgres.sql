--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: clusterluck_entities_claim_v1(bytea, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.clusterluck_entities_claim_v1(of_kind bytea, most bigint) RETURNS TABLE(id text, key bytea, method bytea, body bytea, created timestamp with time zone, due timestamp with time zone, attempts bigint)
    LANGUAGE plpgsql
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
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


--
-- Name: clusterluck_entities_commit_v1(bytea, bigint[], integer[], integer[], integer[], json, json, json, json); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.clusterluck_entities_commit_v1(data bytea, olds bigint[], starts integer[], states integer[], metas integer[], fresh json, consumed json, sent json, alarms json, OUT written bytea, OUT first_version bigint) RETURNS record
    LANGUAGE plpgsql
    SET search_path TO 'public'
    SET lock_timeout TO '500ms'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $$
DECLARE
	stale int[] := '{}'; -- the writes that consume a missing message
	done  int[];
BEGIN
	-- Starting at the time in microseconds keeps versions growing across a purge.
	first_version := extract(epoch FROM now()) * 1000000;

	IF consumed IS NOT NULL THEN
		stale := ARRAY(
			SELECT c.n FROM json_to_recordset(consumed) AS c (n int, id text, kind bytea, key bytea)
			WHERE (SELECT q.kind = c.kind AND q.key = c.key FROM "clusterluck_entities_queue" AS q WHERE q.id = c.id FOR UPDATE) IS NOT TRUE);
	END IF;

	WITH updated AS (
		UPDATE "clusterluck_entities" AS t SET
			version = t.version + 1,
			state   = substring(data, w.start + 32, w.state),
			meta    = CASE WHEN w.meta < 0 THEN t.meta ELSE substring(data, w.start + 32 + w.state, w.meta) END,
			deleted = CASE WHEN w.meta >= 0 AND w.state = 0 THEN now() END
		FROM unnest(olds, starts, states, metas) WITH ORDINALITY AS w (old, start, state, meta, n)
		WHERE t.id = substring(data, w.start, 32) AND t.version = w.old AND w.old > 0 AND w.n <> ALL (stale)
		RETURNING w.n, t.id)
	SELECT array_agg(n), string_agg(id, ''::bytea) INTO done, written FROM updated;

	IF fresh IS NOT NULL THEN
		WITH w AS (
			SELECT f.*, substring(data, starts[n], 32) AS id, starts[n] AS start, states[n] AS state, metas[n] AS meta
			FROM json_to_recordset(fresh) AS f (n int, kind bytea, key bytea) WHERE n <> ALL (stale)
		), inserted AS (
			INSERT INTO "clusterluck_entities" (id, kind, key, version, state, meta, deleted)
			SELECT id, kind, key, CASE WHEN meta < 0 THEN 1 ELSE first_version END, substring(data, start + 32, state),
				CASE WHEN meta >= 0 THEN substring(data, start + 32 + state, meta) END,
				CASE WHEN meta >= 0 AND state = 0 THEN now() END
			FROM w ON CONFLICT (id) DO NOTHING RETURNING id)
		SELECT done || array_agg(n), coalesce(written, '') || coalesce(string_agg(id, ''::bytea), '') INTO done, written
		FROM w WHERE (id IN (SELECT id FROM inserted)) IS TRUE; -- as a join, this would be a nested loop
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


--
-- Name: clusterluck_entities_count_v1(bytea, boolean, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.clusterluck_entities_count_v1(of_kind bytea, alarms boolean, most bigint, OUT total bigint, OUT age bigint) RETURNS record
    LANGUAGE plpgsql STABLE
    SET search_path TO 'public'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    AS $$
BEGIN
	SELECT count(*), coalesce(extract(epoch FROM now() - min(created)) * 1000000, 0) INTO total, age FROM (
		SELECT created FROM "clusterluck_entities_queue" WHERE kind = of_kind AND (method = '') = alarms AND created <= now()
		ORDER BY created LIMIT most) AS oldest;
END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: clusterluck_entities; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.clusterluck_entities (
    id bytea NOT NULL,
    kind bytea NOT NULL,
    key bytea NOT NULL,
    version bigint NOT NULL,
    state bytea NOT NULL,
    meta bytea,
    deleted timestamp with time zone
);


--
-- Name: clusterluck_entities_queue; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.clusterluck_entities_queue (
    id text NOT NULL COLLATE pg_catalog."C",
    kind bytea NOT NULL,
    key bytea NOT NULL,
    method bytea NOT NULL,
    body bytea NOT NULL,
    created timestamp with time zone NOT NULL,
    due timestamp with time zone NOT NULL,
    attempts bigint DEFAULT 0 NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='1000');


--
-- Data for Name: clusterluck_entities; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities (id, kind, key, version, state, meta, deleted) VALUES ('\x72341210c02121b57987e8d6b40c62c3a6bfe4c112e9330c6990c7b100976be8', '\x2473746f7265', '\x6964', 1, '\x47484b5832534d42', NULL, NULL);
INSERT INTO public.clusterluck_entities (id, kind, key, version, state, meta, deleted) VALUES ('\x412bb616496a895b92e9cdd765d201dcfffdb93bb6246a48d9703b86728f681d', '\x736176696e6773', '\x706c61696eff', 1798304001766240, '\xa263447565f66742616c616e636507', '\xa10381851bce2386d8b8e64fbb011b0006638c4738fba21b0006638c47392feb818201420007', NULL);
INSERT INTO public.clusterluck_entities (id, kind, key, version, state, meta, deleted) VALUES ('\xcb318f38c3940ad6cf40a6a0d5ec1af5bc58458955a92374b9fd54e5120226bd', '\x736176696e6773', '\x64656c65746564', 1798304001774553, '\x', '\xa10381851bce2386d8b8e64fbb051b0006638c47396c4b1b0006638c47396c5b818205420000', '2026-12-26 16:53:21.780938+00');
INSERT INTO public.clusterluck_entities (id, kind, key, version, state, meta, deleted) VALUES ('\xec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', 1798304001778104, '\xa26344756574323032302d30312d30315430303a30303a30305a6742616c616e636501', '\xa2011b00059b08c1fa40000381851bce2386d8b8e64fbb061b0006638c47396f811b0006638c47396f9d818206420000', NULL);
INSERT INTO public.clusterluck_entities (id, kind, key, version, state, meta, deleted) VALUES ('\xc5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', 1798304001779919, '\xa26344756574323230302d30312d30315430303a30303a30305a6742616c616e636502', '\xa2011b0019c93860f840000381851bce2386d8b8e64fbb071b0006638c4739780d1b0006638c47397cdc818207420000', NULL);


--
-- Data for Name: clusterluck_entities_queue; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities_queue (id, kind, key, method, body, created, due, attempts) VALUES ('c5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', '\x', '\x', '2200-01-01 00:00:00+00', '2200-01-01 00:00:00+00', 0);
INSERT INTO public.clusterluck_entities_queue (id, kind, key, method, body, created, due, attempts) VALUES ('01a2b3456ef9eef0d8d92d5ab421d9df', '\x736176696e6773', '\x7265636569766572', '\x6465706f736974', '\xa1014105', '2021-12-26 16:53:21.785225+00', '2021-12-26 16:53:26.910859+00', 2);
INSERT INTO public.clusterluck_entities_queue (id, kind, key, method, body, created, due, attempts) VALUES ('ec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', '\x', '\x', '2020-01-01 00:00:00+00', '2021-12-26 16:53:29.639834+00', 3);


--
-- Name: clusterluck_entities clusterluck_entities_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.clusterluck_entities
    ADD CONSTRAINT clusterluck_entities_pkey PRIMARY KEY (id);


--
-- Name: clusterluck_entities_queue clusterluck_entities_queue_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.clusterluck_entities_queue
    ADD CONSTRAINT clusterluck_entities_queue_pkey PRIMARY KEY (id);


--
-- Name: clusterluck_entities_queue_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_queue_age ON public.clusterluck_entities_queue USING btree (kind, ((method = '\x'::bytea)), created);


--
-- Name: clusterluck_entities_queue_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_queue_due ON public.clusterluck_entities_queue USING btree (kind, due);


--
-- PostgreSQL database dump complete
--


