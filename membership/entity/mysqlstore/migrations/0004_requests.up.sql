-- +goose Up
-- The request IDs of busy keys. On Vitess, first add the table to the VSchema.
CREATE TABLE IF NOT EXISTS `clusterluck_entities_requests` (
	home    VARBINARY(32) NOT NULL, -- the id of the state of the key
	name    VARBINARY(16) NOT NULL, -- a hash of the request ID
	content VARBINARY(8) NOT NULL,  -- a hash of the request
	moved   BIGINT NOT NULL,        -- when it left the record of its key
	expires BIGINT NOT NULL,
	result  LONGBLOB NOT NULL,
	PRIMARY KEY (home, name),
	INDEX by_expiry (expires)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;
