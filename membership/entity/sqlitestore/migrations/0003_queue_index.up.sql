-- +goose Up
-- The index through which a host finds its own rows.
CREATE INDEX IF NOT EXISTS "clusterluck_entities_queue_pos" ON "clusterluck_entities_queue" (kind, pos, due);
