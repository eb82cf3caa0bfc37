package commit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// isolationTime is how long a key commits its runs one at a time, after the database has rejected the
// document of a group. It covers the repetitions of that group's calls.
const isolationTime = 10 * time.Second

func (c *memoryCommitter) RepairDocument(context.Context, Snapshot) error { return nil }

func (c *storeCommitter) RepairDocument(ctx context.Context, s Snapshot) error {
	c.mu.Lock()
	stored, guessed := c.meta.Document, c.guessed
	c.mu.Unlock()
	if dedup.HashDocument(s.Document.JSON) == stored {
		return nil
	}
	err := c.commitAlone(ctx, s, true)
	switch {
	case errors.Is(err, protocol.ErrUnknownOutcome): // the state is the same either way
		return fmt.Errorf("%w: cannot write the document: %v", protocol.ErrStore, err)
	case errors.Is(err, protocol.ErrDocument):
		// Nothing was written, so the loaded state is still valid, and an update may correct it.
		c.mu.Lock()
		defer c.mu.Unlock()
		c.meta.Document = stored
		c.guessed = guessed
		c.broken = false
	}
	return err
}

// finalizeDocumentLocked decides whether a group writes its last document, and records that in the meta.
func (c *storeCommitter) finalizeDocumentLocked(g *group) {
	doc := g.last.Document
	if doc == nil {
		return
	}
	hash := dedup.HashDocument(doc.JSON)
	if doc.Force || hash != c.meta.Document {
		g.setDocument = true
	}
	c.meta.Document = hash
}

// blame returns the error for the calls of a group whose document the database has rejected.
func (c *storeCommitter) blame(g *group, rejection error) error {
	switch {
	case len(g.replies) > 1:
		// Any of the runs may be the cause. Their callers repeat them, and each then commits alone.
		c.mu.Lock()
		defer c.mu.Unlock()
		c.isolatedUntil = time.Now().Add(isolationTime)
		return protocol.ErrConflict
	case g.inDoubt: // without a receipt, an earlier attempt may still commit
		return rejection
	}
	// As the run's own failure, it ends a call of any release, and counts as an attempt of a message.
	_, err := protocol.Failure(rejection).Answer()
	return err
}

// isolatedLocked reports whether the next run must wait for the commit in flight; see blame.
func (c *storeCommitter) isolatedLocked() bool {
	return c.flushing && !c.isolatedUntil.IsZero() && time.Now().Before(c.isolatedUntil)
}
