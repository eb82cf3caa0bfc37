-- The schema of package mysqlstore, for a new database. It equals the result of the files in the directory
-- migrations, which also upgrade an existing one. New creates the first three tables, and the first kind with
-- documents the last. To run it yourself, replace the prefix of each name with your table's name.
-- Times are microseconds since 1970. The columns named size let a page end before its rows are read.

CREATE TABLE IF NOT EXISTS `clusterluck_entities` (
	id      VARBINARY(32) NOT NULL, -- SHA-256 of the length of the kind as 8 big-endian bytes, the kind and the key
	kind_id VARBINARY(16) NOT NULL, -- the start of the id that the empty key of the kind would have
	kind    LONGBLOB NOT NULL,
	`key`   LONGBLOB NOT NULL,
	version BIGINT NOT NULL,
	deleted BIGINT,                 -- time of the last write, if that was a Commit of an empty state
	state   LONGBLOB NOT NULL,      -- empty for a deleted key
	meta    LONGBLOB NOT NULL,
	size    BIGINT AS (LENGTH(`key`) + LENGTH(state) + LENGTH(meta)) STORED,
	PRIMARY KEY (id),
	INDEX by_kind (kind_id, id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS `clusterluck_entities_queue` (
	id       VARBINARY(64) NOT NULL, -- for an alarm, home in hexadecimal
	home     VARBINARY(32) NOT NULL, -- the id of the state of the receiver
	kind     VARBINARY(255) NOT NULL,
	`key`    LONGBLOB NOT NULL,
	alarm    TINYINT NOT NULL,
	method   LONGBLOB NOT NULL,      -- empty for an alarm
	created  BIGINT NOT NULL,        -- for an alarm or a delayed message, its scheduled time
	due      BIGINT NOT NULL,
	attempts BIGINT NOT NULL,
	size     BIGINT NOT NULL,
	body     LONGBLOB NOT NULL,

	pos        BIGINT NOT NULL DEFAULT -1, -- the position of the key on the ring, while the row is ready
	status     VARBINARY(16),
	status_due BIGINT,                     -- status and crashes apply only while this equals due
	crashes    SMALLINT NOT NULL DEFAULT 0,
	last_error BLOB,

	PRIMARY KEY (id),
	INDEX by_due (kind, due),
	INDEX by_age (kind, alarm, created, id),
	INDEX by_pos (kind, pos, due)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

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

-- MySQL and MariaDB each read their own collation. The common utf8mb4_bin ignores trailing spaces.
-- The columns repeat it: Vitess refuses to split a shard unless a copy of the definition is identical.
CREATE TABLE IF NOT EXISTS `clusterluck_entities_docs` (
	id      VARBINARY(32) NOT NULL, -- that of the state
	kind    VARCHAR(255) CHARACTER SET utf8mb4 COLLATE /*!80017 utf8mb4_0900_bin */ /*M! utf8mb4_nopad_bin */ NOT NULL,
	-- The key has U+FFFD in place of U+0000 and invalid UTF-8.
	`key`   VARCHAR(512) CHARACTER SET utf8mb4 COLLATE /*!80017 utf8mb4_0900_bin */ /*M! utf8mb4_nopad_bin */ NOT NULL,
	raw_key LONGBLOB NOT NULL,
	size    BIGINT NOT NULL,
	doc     JSON NOT NULL,
	PRIMARY KEY (id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC CHARACTER SET utf8mb4 COLLATE /*!80017 utf8mb4_0900_bin */ /*M! utf8mb4_nopad_bin */;
