-- +goose Up
-- The index through which a host finds its own rows. Reads and writes continue while it is built.
--
-- MySQL has no IF NOT EXISTS for this change, so the statement is prepared. On Vitess, apply only the quoted
-- statement. While it waits for its lock, it blocks every other user of the table, so it fails after a second.
SET @change = IF(
	EXISTS (SELECT 1 FROM information_schema.statistics
		WHERE table_schema = DATABASE() AND table_name = 'clusterluck_entities_queue' AND index_name = 'by_pos'),
	'DO 0',
	'ALTER TABLE `clusterluck_entities_queue` ADD INDEX by_pos (kind, pos, due), LOCK = NONE');
SET @previous_timeout = @@lock_wait_timeout, lock_wait_timeout = 1;
PREPARE migration FROM @change;
EXECUTE migration;
DEALLOCATE PREPARE migration;
SET lock_wait_timeout = @previous_timeout;
