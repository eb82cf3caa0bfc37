-- +goose Up
-- The request IDs of busy keys.
CREATE TABLE IF NOT EXISTS "clusterluck_entities_requests" (
	home    BLOB NOT NULL,
	name    BLOB NOT NULL,
	content BLOB NOT NULL,
	moved   INTEGER NOT NULL,
	expires INTEGER NOT NULL,
	result  BLOB NOT NULL,
	PRIMARY KEY (home, name)
);

CREATE INDEX IF NOT EXISTS "clusterluck_entities_expiry" ON "clusterluck_entities_requests" (expires);
