-- +goose Up
-- The position and the status of each row of the queue. This rewrites no rows.
--
-- MySQL has no IF NOT EXISTS for this change, so the statement is prepared. On Vitess, apply only the quoted
-- statement. While it waits for its lock, it blocks every other user of the table, so it fails after a second.
SET @change = IF(
	EXISTS (SELECT 1 FROM information_schema.columns
		WHERE table_schema = DATABASE() AND table_name = 'clusterluck_entities_queue' AND column_name = 'pos'),
	'DO 0',
	'ALTER TABLE `clusterluck_entities_queue`
		ADD pos BIGINT NOT NULL DEFAULT -1,
		ADD status VARBINARY(16),
		ADD status_due BIGINT,
		ADD crashes SMALLINT NOT NULL DEFAULT 0,
		ADD last_error BLOB,
		ALGORITHM = INSTANT');
SET @previous_timeout = @@lock_wait_timeout, lock_wait_timeout = 1;
PREPARE migration FROM @change;
EXECUTE migration;
DEALLOCATE PREPARE migration;
SET lock_wait_timeout = @previous_timeout;
