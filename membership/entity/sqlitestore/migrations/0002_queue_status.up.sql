-- +goose Up
-- The position and the status of each row of the queue. This rewrites no rows.
-- SQLite has no IF NOT EXISTS for columns, so this fails if sqlitestore.New has already added them.
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN pos INTEGER NOT NULL DEFAULT -1;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN status TEXT;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN status_due INTEGER;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN crashes INTEGER NOT NULL DEFAULT 0;
ALTER TABLE "clusterluck_entities_queue" ADD COLUMN last_error TEXT;
