-- +goose Up
-- The position and the status of each row of the queue.
-- SQLite has no IF NOT EXISTS for columns, and sqlitestore.New may have added them, so this rebuilds the table.
-- New itself runs only the lines that add the columns, which rewrite no rows.
SAVEPOINT queue_status;

CREATE TABLE "clusterluck_entities_queue_check" (
	name CONSTRAINT "drop your own indexes and triggers on the queue before this migration, and create them again after it"
	CHECK (name IN ('clusterluck_entities_queue_due', 'clusterluck_entities_queue_age', 'clusterluck_entities_queue_pos'))
);
INSERT INTO "clusterluck_entities_queue_check"
SELECT name FROM sqlite_master WHERE lower(tbl_name) = 'clusterluck_entities_queue' AND type <> 'table' AND sql IS NOT NULL;
DROP TABLE "clusterluck_entities_queue_check";

-- The join supplies the columns that the queue lacks.
CREATE TABLE "clusterluck_entities_queue_copy" AS SELECT * FROM "clusterluck_entities_queue"
NATURAL LEFT JOIN (SELECT -1 AS pos, NULL AS status, NULL AS status_due, 0 AS crashes, NULL AS last_error);
DROP TABLE "clusterluck_entities_queue";

CREATE TABLE IF NOT EXISTS "clusterluck_entities_queue" (
	id       TEXT NOT NULL PRIMARY KEY,
	kind     BLOB NOT NULL,
	key      BLOB NOT NULL,
	method   BLOB NOT NULL,
	created  INTEGER NOT NULL,
	due      INTEGER NOT NULL,
	attempts INTEGER NOT NULL DEFAULT 0,
	body     BLOB NOT NULL
);

ALTER TABLE "clusterluck_entities_queue" ADD COLUMN pos INTEGER NOT NULL DEFAULT -1;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN status TEXT;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN status_due INTEGER;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN crashes INTEGER NOT NULL DEFAULT 0;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN last_error TEXT;

INSERT INTO "clusterluck_entities_queue" SELECT * FROM "clusterluck_entities_queue_copy";
DROP TABLE "clusterluck_entities_queue_copy";

-- Running hosts may already use all three.
CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_due" ON "clusterluck_entities_queue" (kind, due);
CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_age" ON "clusterluck_entities_queue" (kind, method = x'', created);
CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_pos" ON "clusterluck_entities_queue" (kind, pos, due);

RELEASE queue_status;
