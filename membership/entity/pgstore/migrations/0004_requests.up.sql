-- +goose Up
-- +goose StatementBegin
-- The request IDs of busy keys. The hosts' role needs SELECT, INSERT, UPDATE and DELETE on this table.
CREATE TABLE IF NOT EXISTS "clusterluck_entities_requests" (
	home    bytea NOT NULL, -- the id of the key's state
	name    bytea NOT NULL, -- a hash of the request ID
	content bytea NOT NULL, -- a hash of the request
	moved   bigint NOT NULL, -- when it left the record of its key, in Unix microseconds
	expires bigint NOT NULL,
	result  bytea NOT NULL,
	PRIMARY KEY (home, name)
);

DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_index
		WHERE indrelid = '"clusterluck_entities_requests"'::regclass AND indexrelid = to_regclass('"clusterluck_entities_expiry"'))
	THEN
		CREATE INDEX IF NOT EXISTS "clusterluck_entities_expiry" ON "clusterluck_entities_requests" (expires);
	END IF;
END $$;
-- +goose StatementEnd
