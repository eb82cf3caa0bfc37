-- +goose Up
-- The states and the queue. The columns mean what they mean in package pgstore. Times are microseconds since 1970.
CREATE TABLE IF NOT EXISTS "clusterluck_entities" (
	kind    BLOB NOT NULL,
	key     BLOB NOT NULL,
	version INTEGER NOT NULL,
	deleted INTEGER,
	state   BLOB NOT NULL,
	meta    BLOB,
	PRIMARY KEY (kind, key)
);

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

CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_due" ON "clusterluck_entities_queue" (kind, due);
CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_age" ON "clusterluck_entities_queue" (kind, method = x'', created);
