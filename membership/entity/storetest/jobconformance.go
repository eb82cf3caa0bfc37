package storetest

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// job returns the commit of message n, which has left its key without a state.
func (s *script) job(n int, key string) entity.Commit {
	return s.omitting(entity.Commit{Kind: "kind", Key: key, Meta: []byte("meta"), Consume: []string{messageID(n)}}, true)
}

// omitting sets whether c may omit its record. Like a host, it allows that only to the stores of this module.
func (s *script) omitting(c entity.Commit, allow bool) entity.Commit {
	store.AllowOmission(&c, allow && store.TableOf(s.store) != nil)
	return c
}

// finished expects the record that the version of a successful job announces, which may be none.
func (s *script) finished(c entity.Commit, version uint64) {
	n := name{c.Kind, c.Key}
	if version > 0 {
		s.records[n] = entity.Record{Meta: c.Meta, Version: version}
	}
	s.verify(n)
}

// checkOmittedRecords accepts a store that omits the record of a job, and one that writes it.
func checkOmittedRecords(ctx context.Context, store entity.TxStore) error {
	s := newScript(ctx, store)
	s.send(message(1, "job"), message(2, "created"), message(3, "deleted"))

	c := s.job(1, "job")
	c.Send = []entity.Message{message(4, "next")}
	version, err := store.Commit(ctx, c)
	s.want(err == nil, "Commit of a job: %v", err)
	s.finished(c, version)
	s.backlog("after a job that sends a message", 3, 0)

	c.Old = version
	c.Send = []entity.Message{message(5, "next")}
	s.refuse("second delivery of a job", c, entity.ErrConflict)
	s.commit(entity.Commit{Kind: "kind", Key: "created", State: []byte("state")})
	s.refuse("a job on a key with a state", s.job(2, "created"), entity.ErrConflict)
	s.commit(entity.Commit{Kind: "kind", Key: "deleted"})
	s.refuse("a job on a deleted key", s.job(3, "deleted"), entity.ErrConflict)
	s.backlog("after conflicts", 3, 0)

	// Each of these needs its record.
	s.commit(s.job(2, "created"))
	s.commit(s.omitting(entity.Commit{Kind: "kind", Key: "job", State: []byte("state")}, true))
	s.commit(s.omitting(entity.Commit{Kind: "kind", Key: "alarm", SetAlarm: true, Alarm: future}, true))
	return s.err
}

// checkCompetingJobs commits each message several times at once. No version tells the attempts apart.
func checkCompetingJobs(ctx context.Context, store entity.TxStore) error {
	const jobs, attempts = 16, 4
	s := newScript(ctx, store)
	for n := range jobs {
		s.send(message(n, strconv.Itoa(n)))
	}
	var versions [jobs][attempts]uint64
	var errs [jobs][attempts]error
	var wg sync.WaitGroup
	for i := range jobs * attempts {
		n, attempt := i/attempts, i%attempts
		c := s.job(n, strconv.Itoa(n))
		c = s.omitting(c, attempt > 0 || n%2 == 0) // a host of an earlier release never sets it
		c.Send = []entity.Message{message(jobs+i, "next")}
		wg.Go(func() { versions[n][attempt], errs[n][attempt] = store.Commit(ctx, c) })
	}
	wg.Wait()

	for n := range jobs {
		succeeded := 0
		for attempt, err := range errs[n] {
			s.want(err == nil || errors.Is(err, entity.ErrConflict), "job %d: Commit: %v", n, err)
			if err == nil {
				succeeded++
				s.finished(s.job(n, strconv.Itoa(n)), versions[n][attempt])
			}
		}
		s.want(succeeded == 1, "job %d: %d commits consumed its message, want 1", n, succeeded)
	}
	s.backlog("after each job has sent one message", jobs, 0)
	return s.err
}
