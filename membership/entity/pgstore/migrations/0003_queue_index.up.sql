-- +goose NO TRANSACTION
-- +goose Up
-- The index through which a host finds its own rows. With a plain due, the planner would prefer the index
-- on (kind, due). A failed build leaves an invalid index: drop it, and run this file again.
CREATE INDEX CONCURRENTLY IF NOT EXISTS "clusterluck_entities_queue_pos" ON "clusterluck_entities_queue" (kind, pos, (due AT TIME ZONE 'UTC'));
