package membership

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/codec"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
)

// A saver writes states to disk one at a time. Of the states that are queued, it keeps only
// the newest.
type saver struct {
	busy  bool
	next  *effect.Save    // the queued state, or nil
	ended chan<- struct{} // closed when the last is written; nil until the node closes
}

func (g *gossip) save(s *effect.Save) {
	if g.store == nil || g.saver.ended != nil {
		return
	}
	g.saver.next = s
	if !g.saver.busy {
		g.writeNext()
	}
}

// endSaves stops accepting states, and closes done once the queued ones are written.
func (g *gossip) endSaves(done chan<- struct{}) {
	g.saver.ended = done
	if !g.saver.busy {
		close(done)
	}
}

func (g *gossip) writeNext() {
	s := g.saver.next
	g.saver.next = nil
	if g.saver.busy = s != nil; !g.saver.busy {
		if g.saver.ended != nil {
			close(g.saver.ended)
		}
		return
	}
	g.saving.Go(func() {
		state, err := codec.MarshalState(s.State)
		if err == nil {
			err = g.store.Save(codec.StateVersion(s.State), state)
		}
		g.do(func(g *gossip, now time.Time) {
			g.reportSave(now, err)
			g.node.Saved(now, s.Seq, err, &g.out)
			if g.saver.next != nil && g.out.Save != nil { // the queued state may hold changes that have just failed
				g.saver.next, g.out.Save = g.out.Save, nil
			}
			g.writeNext()
		})
	})
}

// reportSave emits Unsaved when saving starts to fail, and Saved when it recovers.
func (g *gossip) reportSave(now time.Time, err error) {
	var fault *string
	if err != nil {
		fault = new(err.Error())
	}

	switch failedBefore := g.unsaved.Swap(fault) != nil; {
	case err != nil && !failedBefore:
		g.emit(g.log, compactEvent{at: now.UnixNano(), kind: unsaved, why: err.Error()}, "err", err)
	case err == nil && failedBefore:
		g.emit(g.log, compactEvent{at: now.UnixNano(), kind: saved})
	}
}
