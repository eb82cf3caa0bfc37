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
-- Revision 2.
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

	-- With a plain equality on t.id, statistics of a small table make a scan of its whole index look cheapest.
	WITH updated AS (
		UPDATE "clusterluck_entities" AS t SET
			version = t.version + 1,
			state   = substring(data, w.start + 32, w.state),
			meta    = CASE WHEN w.meta < 0 THEN t.meta ELSE substring(data, w.start + 32 + w.state, w.meta) END,
			deleted = CASE WHEN w.meta >= 0 AND w.state = 0 THEN now() END
		FROM unnest(olds, starts, states, metas) WITH ORDINALITY AS w (old, start, state, meta, n)
		WHERE t.id = ANY (ARRAY[substring(data, w.start, 32)]) AND t.version = w.old AND w.old > 0 AND w.n <> ALL (stale)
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

INSERT INTO public.clusterluck_entities VALUES ('\x72341210c02121b57987e8d6b40c62c3a6bfe4c112e9330c6990c7b100976be8', '\x2473746f7265', '\x6964', 1, '\x54585137594c4f51', NULL, NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x9c0e3632da59f6f58acfc7e7c36857b26a062a0f7290894927c1bfc452bbecd7', '\x2473746f7265', '\x636c6f636b2f736176696e6773', 1799145736283890, '\x01', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x91c9f9e18cf4ddae303669d6e5c67e27545f5f768236e2699e76a7d965260286', '\x2473746f7265', '\x636c6f636b2f706175736564', 1799145736352641, '\x01', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\xcb318f38c3940ad6cf40a6a0d5ec1af5bc58458955a92374b9fd54e5120226bd', '\x736176696e6773', '\x64656c65746564', 1799145736389855, '\x', '\xa10381851bafad848c280f9f81031b0006645042844e931b0006645042844ecd818203420000', '2027-01-05 10:42:16.392559+00');
INSERT INTO public.clusterluck_entities VALUES ('\xec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', 1799145736397444, '\xa26344756574323032302d30392d31335431323a32363a34305a6742616c616e636501', '\xa3011b0005af3107a400000381851bafad848c280f9f81051b0006645042846a221b0006645042846a788182054200000882008183001b0005af3107a400001b5e71e42b7f40d0d9', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\xc5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', 1799145736408940, '\xa26344756574323230302d30312d30315430303a30303a30305a6742616c616e636502', '\xa2011b0019c93860f840000381851bafad848c280f9f81071b00066450428495111b0006645042849557818207420000', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x412bb616496a895b92e9cdd765d201dcfffdb93bb6246a48d9703b86728f681d', '\x736176696e6773', '\x706c61696eff', 1799145736378608, '\xa263447565f66742616c616e636507', '\xa10381851bafad848c280f9f81081b0006645042849d3e1b0006645042849de4818208420000', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x3af8d0d27a703f4e1f802424804b461b60d880e3f1d02427b40d52418988abaf', '\x736176696e6773', '\x7265706561746564', 1799145736427631, '\xa263447565f66742616c616e63651828', '\xa20381851bafad848c280f9f8118301b000664504286bd931b000664504286bdc78182183043001828099828838250070755d1e03b9c71c380a31d4c5e065f484bf5122f344554c51b0011987efa48579f4200018382508114ce3733c044c54a3783108fa542b8484bf5122f344554c51b0011987efa486409420002838250c8fe0bb0aedbabea25bcef4e6c77641a484bf5122f344554c51b0011987efa4868314200038382507c724ad9f662a3d2a115caac959cf294484bf5122f344554c51b0011987efa486cc1420004838250b968e1bd3377eefb5fac7c1031ff13db484bf5122f344554c51b0011987efa48702e420005838250da8c22cbab2996525dfd12d34d6e5ec6484bf5122f344554c51b0011987efa4875c84200068382503626adfcd5fa53108d3e13f0edc5c312484bf5122f344554c51b0011987efa4879d7420007838250f8fea6ab5f37e189661da17e0d84cf72484bf5122f344554c51b0011987efa488cfe42000883825014e8c8fbdcdb18ce249fe23acc222ef7484bf5122f344554c51b0011987efa489524420009838250e568f77541f6345d855294a7f4722466484bf5122f344554c51b0011987efa489b5242000a83825062c1c0941576116581a57f113f7f746b484bf5122f344554c51b0011987efa489f7b42000b8382506b5f5cc06270a386ab9914ebfdf1806c484bf5122f344554c51b0011987efa48aa5e42000c83825096f7848f15ea9549c0586c34f2d4ce6e484bf5122f344554c51b0011987efa48b1ba42000d838250fa20b624455fea39a4487473ee3882a6484bf5122f344554c51b0011987efa48b6c842000e83825012b90c1fb82419ddcde6f8b0abcfa40d484bf5122f344554c51b0011987efa48c2ed42000f838250ce3955538f515bf320d66cef00252c5d484bf5122f344554c51b0011987efa4924e142001083825033b78fe26031d3c5c8a5ae475c355106484bf5122f344554c51b0011987efa492a4b420011838250838d466cc169cd9127662053933f4a15484bf5122f344554c51b0011987efa493044420012838250de118a438138363b24ffd3710acf5b97484bf5122f344554c51b0011987efa4933bb420013838250a53ff97adc952d43fde15892f3e77d0b484bf5122f344554c51b0011987efa4936e5420014838250dafae499f5efb53bc741eef25012bc8a484bf5122f344554c51b0011987efa4940a74200158382507c69385b52c8cb3b76fc0fa71c90796b484bf5122f344554c51b0011987efa49669c420016838250ae77b5d557c381a2a1d8de7e86b54581484bf5122f344554c51b0011987efa4992cd420017838250a857172b61179292d69acc1062f5c117484bf5122f344554c51b0011987efa49d88243001818838250f7a481c1f933d93af7e7deaa34c6297e484bf5122f344554c51b0011987efa49dfbe43001819838250e23dfc7b3fa6691bd8a4ba9d49348ac2484bf5122f344554c51b0011987efa49e5d74300181a83825062203a04c4fad93a49af7b4869c85b1d484bf5122f344554c51b0011987efa49ec7f4300181b8382501afc9f897224caa656d728545fc456bb484bf5122f344554c51b0011987efa49eef74300181c8382504a04c0eab61b50174ef71fbb634279eb484bf5122f344554c51b0011987efa49f3524300181d83825014798488cf00ae11564cc50df6b5a137484bf5122f344554c51b0011987efa49f69f4300181e838250ac2d996c1207656e95a607ea37375800484bf5122f344554c51b0011987efa49f8564300181f8382500949166092616b099c522f1ce13f13a7484bf5122f344554c51b0011987efa4a036e430018208382504f2c8374a39f88371e4f085723bcecba484bf5122f344554c51b0011987efa4a083243001821838250dc44a4e16e0c5f2019bfa1bf34c5f601484bf5122f344554c51b0011987efa4a1541430018228382507eb278f315c62863f7a437a6af0f3d10484bf5122f344554c51b0011987efa4a1a7c430018238382504fe54deea706feff53564b2b197578e1484bf5122f344554c51b0011987efa4a1e8f4300182483825013b94069c6f783389fb289cf0b79d58f484bf5122f344554c51b0011987efa4a24014300182583825007b35b92444fa0faeae19641f3199263484bf5122f344554c51b0011987efa4a28b443001826838250f6248f58c37423293511cc0f9d6c0888484bf5122f344554c51b0011987efa4a2b6d43001827838250d12d03afac29dbb0d4333dea5e7fb3a1484bf5122f344554c51b0011987efa4a3dca43001828', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x1293973f3df37826e08d5e51d03caacab4d3c2b669b6553d9e4af6d336acfe41', '\x706175736564', '\x77616974696e67', 1799145736554459, '\xa263447565f66742616c616e636504', '\xa10381851be7857bd03df1fa2f011b000664504286c37a1b000664504286c75c818201420004', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x99e6fe2f4bf57c692991e11a280a8363d6eabebc71eab44daa96ea7002da8c98', '\x2473746f7265', '\x7061757365642f706175736564', 1799145736559273, '\x706175736564', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x902e6c27056044464a02a6ad6114c72dbe2835ab7fce14d0c041b0f70841f194', '\x2473746f7265', '\x6572726f72732f736176696e67732f63', 1799145736662338, '\xa178203038393030316133353637396133336566336462306361333530646239623961a201781e323032372d30312d30355431303a34323a31362e3636303231323433315a0273746865207261746520697320756e6b6e6f776e', '\x', NULL);
INSERT INTO public.clusterluck_entities VALUES ('\x1323cff84d0e065e729dfb5093eb0fba7dd0f2ffab0a78d2f65dab2a517894f3', '\x2473746f7265', '\x6572726f72732f736176696e67732f61', 1799145737167497, '\xa178203031613265353731343864636537373039663935303333326537383364653539a201781c323032372d30312d30355431303a34323a31362e363630323138325a0275746865206163636f756e742069732066726f7a656e', '\x', NULL);


--
-- Data for Name: clusterluck_entities_queue; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.clusterluck_entities_queue VALUES ('c5f39b687ca8c6746d15bc9721f4c6f3bacdb0b9eeb53ca260e61b3db8919afd', '\x736176696e6773', '\x6c61746572', '\x', '\x', '2200-01-01 00:00:00+00', '2200-01-01 00:00:00+00', 0);
INSERT INTO public.clusterluck_entities_queue VALUES ('0699e991a800cae354d3405e2ce99c34', '\x736176696e6773', '\x64656c61796564', '\x6465706f736974', '\xa1014108', '2200-01-01 00:00:00+00', '2200-01-01 00:00:00+00', 0);
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e57149709b4c5cfef0ad52afbec5', '\x706175736564', '\x77616974696e67', '\x6465706f736974', '\xa1014109', '2027-01-05 10:42:16.564911+00', '2027-01-05 10:42:16.564911+00', 0);
INSERT INTO public.clusterluck_entities_queue VALUES ('ec4098d6efae32a815d51b1711b4377f906f5ec3aa7611a26d4b1c18e27e6294', '\x736176696e6773', '\x6c617465', '\x', '\x', '2020-09-13 12:26:40+00', '2276-11-05 10:42:16.65818+00', 1);
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e57148dc230f8809c7c0b6c1d31d', '\x736176696e6773', '\x706f7374706f6e6564', '\x6465706f736974', '\xa1014106', '2027-01-05 10:42:16.418133+00', '2128-01-05 10:42:23.73143+00', 0);
INSERT INTO public.clusterluck_entities_queue VALUES ('01a2e57148dce7709f950332e783de59', '\x736176696e6773', '\x7265636569766572', '\x6465706f736974', '\xa1014105', '2027-01-05 10:42:16.418133+00', '2276-11-05 10:42:16.65818+00', 1);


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
-- Name: clusterluck_entities_substr_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX clusterluck_entities_substr_id_idx ON public.clusterluck_entities USING btree (substr(kind, 1, 64), id);


--
-- PostgreSQL database dump complete
--


