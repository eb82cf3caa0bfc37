-- +goose Up
-- +goose StatementBegin
-- The position and the status of each row of the queue. This rewrites no rows.
--
-- While ALTER TABLE waits for its lock, it blocks every other user of the table. So each attempt is short,
-- and is followed by a longer pause. The migration fails if they have all timed out, after about a minute.
DO $$
BEGIN
	IF EXISTS (SELECT FROM pg_attribute WHERE attrelid = '"clusterluck_entities_queue"'::regclass AND attname = 'pos') THEN
		RETURN;
	END IF;

	-- This lock blocks no reads or writes. It interrupts an autovacuum, which a short wait would not.
	SET LOCAL lock_timeout = '1min';
	LOCK TABLE "clusterluck_entities_queue" IN SHARE UPDATE EXCLUSIVE MODE;

	FOR attempt IN 1..20 LOOP
		BEGIN
			PERFORM set_config('lock_timeout', 50 * attempt || 'ms', true);
			ALTER TABLE "clusterluck_entities_queue"
				ADD COLUMN IF NOT EXISTS pos bigint NOT NULL DEFAULT -1, -- the key's position on the ring, while the row is ready
				ADD COLUMN IF NOT EXISTS status text,
				ADD COLUMN IF NOT EXISTS status_due timestamptz,         -- status and crashes apply only while this equals due
				ADD COLUMN IF NOT EXISTS crashes smallint NOT NULL DEFAULT 0,
				ADD COLUMN IF NOT EXISTS last_error text;
			RETURN;
		EXCEPTION WHEN lock_not_available THEN
			PERFORM pg_sleep(0.2 * attempt);
		END;
	END LOOP;
	RAISE 'a long transaction or a backup is using "clusterluck_entities_queue"' USING ERRCODE = 'lock_not_available';
END $$;
-- +goose StatementEnd
