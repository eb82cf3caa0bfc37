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
    attempts bigint DEFAULT 0 NOT NULL,
    pos bigint DEFAULT '-1'::integer NOT NULL,
    status text,
    status_due timestamp with time zone,
    crashes smallint DEFAULT 0 NOT NULL,
    last_error text
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='1000');


--
-- Name: clusterluck_entities_requests; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.clusterluck_entities_requests (
    home bytea NOT NULL,
    name bytea NOT NULL,
    content bytea NOT NULL,
    moved bigint NOT NULL,
    expires bigint NOT NULL,
    result bytea NOT NULL
);


--
-- Data for Name: clusterluck_entities; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities VALUES ('\xb811b67a37cce9d282ac501dd303712f342da79d1cdf7436efaf1d98b5188a27', '\x2473746f7265', '\x666f726d6174', 1, '\x32', NULL, NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x72341210c02121b57987e8d6b40c62c3a6bfe4c112e9330c6990c7b100976be8', '\x2473746f7265', '\x6964', 1, '\x57594f4c334e5748', NULL, NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x9c0e3632da59f6f58acfc7e7c36857b26a062a0f7290894927c1bfc452bbecd7', '\x2473746f7265', '\x636c6f636b2f736176696e6773', 1799145818696091, '\x01', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x91c9f9e18cf4ddae303669d6e5c67e27545f5f768236e2699e76a7d965260286', '\x2473746f7265', '\x636c6f636b2f706175736564', 1799145818835882, '\x01', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\xcb318f38c3940ad6cf40a6a0d5ec1af5bc58458955a92374b9fd54e5120226bd', '\x736176696e6773', '\x64656c65746564', 1799145818913513, '\x', '\xa10381851b39fe1bf77b709c63031b00066450476f8e031b00066450476f8e26818203420000', '2027-01-05 10:43:38.918586+00');
INSERT INTO public.clusterluck_entities VALUES ('\xec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', 1799145818926661, '\xa26344756574323032302d30392d31335431323a32363a34305a6742616c616e636501', '\xa3011b0005af3107a400000381851b39fe1bf77b709c63051b00066450476fc93e1b00066450476fc99381820542000008821b00066450476fc9918183001b0005af3107a400001b4dfd7ad3f4d9206b', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\xc5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', 1799145818944226, '\xa26344756574323230302d30312d30315430303a30303a30305a6742616c616e636502', '\xa2011b0019c93860f840000381851b39fe1bf77b709c63071b00066450477067061b000664504770678f818207420000', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x412bb616496a895b92e9cdd765d201dcfffdb93bb6246a48d9703b86728f681d', '\x736176696e6773', '\x706c61696eff', 1799145818883263, '\xa263447565f66742616c616e636507', '\xa10381851b39fe1bf77b709c63081b000664504770749a1b000664504770754c818208420000', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x736176696e6773', '\x7265706561746564', 1799145819002400, '\xa263447565f66742616c616e63651828', '\xa30381851b39fe1bf77b709c6318301b00066450477355451b000664504773555f818218304300182809a201888382504f2c8374a39f88371e4f085723bcecba484bf5122f344554c51b0011987eff365ea343001821838250dc44a4e16e0c5f2019bfa1bf34c5f601484bf5122f344554c51b0011987eff367e14430018228382507eb278f315c62863f7a437a6af0f3d10484bf5122f344554c51b0011987eff3685b8430018238382504fe54deea706feff53564b2b197578e1484bf5122f344554c51b0011987eff368d944300182483825013b94069c6f783389fb289cf0b79d58f484bf5122f344554c51b0011987eff3690824300182583825007b35b92444fa0faeae19641f3199263484bf5122f344554c51b0011987eff36bab043001826838250f6248f58c37423293511cc0f9d6c0888484bf5122f344554c51b0011987eff36c23a43001827838250d12d03afac29dbb0d4333dea5e7fb3a1484bf5122f344554c51b0011987eff36d5614300182802831b00066450477197931b000664504772cddf1b0011987eff364dd90c8250d12d03afac29dbb0d4333dea5e7fb3a11b0006645047735561', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x1293973f3df37826e08d5e51d03caacab4d3c2b669b6553d9e4af6d336acfe41', '\x706175736564', '\x77616974696e67', 1799145819177679, '\xa263447565f66742616c616e636504', '\xa10381851b1cb2b4f642c0a945011b00066450477378a51b0006645047738167818201420004', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x99e6fe2f4bf57c692991e11a280a8363d6eabebc71eab44daa96ea7002da8c98', '\x2473746f7265', '\x7061757365642f706175736564', 1799145819192581, '\x706175736564', '\x', NULL);


--
-- Data for Name: clusterluck_entities_queue; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities_queue VALUES ('c5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', '\x', '\x', '2200-01-01 00:00:00+00', '2200-01-01 00:00:00+00', 0, -1, NULL, NULL, 0, NULL);
INSERT INTO public.clusterluck_entities_queue VALUES ('ec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', '\x', '\x', '2020-09-13 12:26:40+00', '2276-11-05 10:43:38.983013+00', 1, -1, 'parked', '2276-11-05 10:43:38.983013+00', 0, 'the rate is unknown');
INSERT INTO public.clusterluck_entities_queue VALUES ('0699e991a8007b9e2e49db051d67a897', '\x736176696e6773', '\x64656c61796564', '\x6465706f736974', '\xa1014108', '2200-01-01 00:00:00+00', '2200-01-01 00:00:00+00', 0, -1, NULL, NULL, 0, NULL);
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e5728b6106017d66d054dfae483f', '\x736176696e6773', '\x706f7374706f6e6564', '\x6465706f736974', '\xa1014106', '2027-01-05 10:43:38.979159+00', '2128-01-05 10:43:57.73143+00', 0, -1, 'postponed', '2128-01-05 10:43:57.73143+00', 0, 'retry after 8760h0m0s');
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e5728b6120fbd9ab4c7b0e6414d1', '\x736176696e6773', '\x7265636569766572', '\x6465706f736974', '\xa1014105', '2027-01-05 10:43:38.979159+00', '2276-11-05 10:43:39.020015+00', 1, -1, 'parked', '2276-11-05 10:43:39.020015+00', 0, 'the account is frozen');
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e5728c3f3982bfe154944b9fec56', '\x706175736564', '\x77616974696e67', '\x6465706f736974', '\xa1014109', '2027-01-05 10:43:39.203888+00', '2027-01-05 10:43:39.203888+00', 0, 19571774052161, NULL, NULL, 0, NULL);


--
-- Data for Name: clusterluck_entities_requests; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x070755d1e03b9c71c380a31d4c5e065f', '\x4bf5122f344554c5', 1799145819051923, 4952745819001143, '\x0001');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x8114ce3733c044c54a3783108fa542b8', '\x4bf5122f344554c5', 1799145819051923, 4952745819009421, '\x0002');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xc8fe0bb0aedbabea25bcef4e6c77641a', '\x4bf5122f344554c5', 1799145819051923, 4952745819012071, '\x0003');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x7c724ad9f662a3d2a115caac959cf294', '\x4bf5122f344554c5', 1799145819051923, 4952745819015812, '\x0004');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xb968e1bd3377eefb5fac7c1031ff13db', '\x4bf5122f344554c5', 1799145819051923, 4952745819028112, '\x0005');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xda8c22cbab2996525dfd12d34d6e5ec6', '\x4bf5122f344554c5', 1799145819051923, 4952745819037557, '\x0006');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x3626adfcd5fa53108d3e13f0edc5c312', '\x4bf5122f344554c5', 1799145819051923, 4952745819038684, '\x0007');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xf8fea6ab5f37e189661da17e0d84cf72', '\x4bf5122f344554c5', 1799145819051923, 4952745819040112, '\x0008');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x14e8c8fbdcdb18ce249fe23acc222ef7', '\x4bf5122f344554c5', 1799145819051923, 4952745819042065, '\x0009');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xe568f77541f6345d855294a7f4722466', '\x4bf5122f344554c5', 1799145819051923, 4952745819043202, '\x000a');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x62c1c0941576116581a57f113f7f746b', '\x4bf5122f344554c5', 1799145819051923, 4952745819044453, '\x000b');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x6b5f5cc06270a386ab9914ebfdf1806c', '\x4bf5122f344554c5', 1799145819051923, 4952745819046513, '\x000c');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x96f7848f15ea9549c0586c34f2d4ce6e', '\x4bf5122f344554c5', 1799145819051923, 4952745819048456, '\x000d');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xfa20b624455fea39a4487473ee3882a6', '\x4bf5122f344554c5', 1799145819051923, 4952745819049775, '\x000e');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x12b90c1fb82419ddcde6f8b0abcfa40d', '\x4bf5122f344554c5', 1799145819051923, 4952745819050337, '\x000f');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xce3955538f515bf320d66cef00252c5d', '\x4bf5122f344554c5', 1799145819051923, 4952745819051913, '\x0010');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x33b78fe26031d3c5c8a5ae475c355106', '\x4bf5122f344554c5', 1799145819131359, 4952745819061968, '\x0011');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x838d466cc169cd9127662053933f4a15', '\x4bf5122f344554c5', 1799145819131359, 4952745819070342, '\x0012');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xde118a438138363b24ffd3710acf5b97', '\x4bf5122f344554c5', 1799145819131359, 4952745819079842, '\x0013');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xa53ff97adc952d43fde15892f3e77d0b', '\x4bf5122f344554c5', 1799145819131359, 4952745819089152, '\x0014');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xdafae499f5efb53bc741eef25012bc8a', '\x4bf5122f344554c5', 1799145819131359, 4952745819091225, '\x0015');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x7c69385b52c8cb3b76fc0fa71c90796b', '\x4bf5122f344554c5', 1799145819131359, 4952745819091902, '\x0016');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xae77b5d557c381a2a1d8de7e86b54581', '\x4bf5122f344554c5', 1799145819131359, 4952745819092868, '\x0017');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xa857172b61179292d69acc1062f5c117', '\x4bf5122f344554c5', 1799145819131359, 4952745819097692, '\x001818');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xf7a481c1f933d93af7e7deaa34c6297e', '\x4bf5122f344554c5', 1799145819131359, 4952745819103783, '\x001819');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xe23dfc7b3fa6691bd8a4ba9d49348ac2', '\x4bf5122f344554c5', 1799145819131359, 4952745819116773, '\x00181a');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x62203a04c4fad93a49af7b4869c85b1d', '\x4bf5122f344554c5', 1799145819131359, 4952745819120343, '\x00181b');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x1afc9f897224caa656d728545fc456bb', '\x4bf5122f344554c5', 1799145819131359, 4952745819125819, '\x00181c');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x4a04c0eab61b50174ef71fbb634279eb', '\x4bf5122f344554c5', 1799145819131359, 4952745819127870, '\x00181d');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x14798488cf00ae11564cc50df6b5a137', '\x4bf5122f344554c5', 1799145819131359, 4952745819130193, '\x00181e');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\xac2d996c1207656e95a607ea37375800', '\x4bf5122f344554c5', 1799145819131359, 4952745819130780, '\x00181f');
INSERT INTO public.clusterluck_entities_requests VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x0949166092616b099c522f1ce13f13a7', '\x4bf5122f344554c5', 1799145819131359, 4952745819131353, '\x001820');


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
-- Name: clusterluck_entities_requests clusterluck_entities_requests_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.clusterluck_entities_requests
    ADD CONSTRAINT clusterluck_entities_requests_pkey PRIMARY KEY (home, name);


--
-- Name: clusterluck_entities_expiry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_expiry ON public.clusterluck_entities_requests USING btree (expires);


--
-- Name: clusterluck_entities_queue_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_queue_age ON public.clusterluck_entities_queue USING btree (kind, ((method = '\x'::bytea)), created);


--
-- Name: clusterluck_entities_queue_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_queue_due ON public.clusterluck_entities_queue USING btree (kind, due);


--
-- Name: clusterluck_entities_queue_pos; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_queue_pos ON public.clusterluck_entities_queue USING btree (kind, pos, (due AT TIME ZONE 'UTC'::text));


--
-- Name: clusterluck_entities_substr_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_substr_id_idx ON public.clusterluck_entities USING btree (substr(kind, 1, 64), id);


--
-- PostgreSQL database dump complete
--


