package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

const (
	// clockTolerance is the least offset that counts.
	clockTolerance = time.Second

	// clockNoise is the greatest error of a measurement.
	clockNoise = clockTolerance / 4

	// sampleLife is the time for which a sample can replace a measurement.
	sampleLife = time.Second

	// clockOrigin is the time of the alarm that measures the clock: the start of 1990.
	clockOrigin AlarmTime = 631152000 * 1e6
)

// errImprecise reports a measurement that is worth repeating.
var errImprecise = errors.New("the measurement of the store's clock was disturbed")

// A Clock holds the offset of the store's clock from the host's. A host decides by its own clock
// whether an alarm is due, but the store offers the alarm by the other. It is safe for concurrent
// use.
type Clock struct {
	offset atomic.Int64
	sample atomic.Pointer[sample] // the latest
}

// A sample is the store's time, as read between two times of the host.
type sample struct{ now, began, ended time.Time }

func (s sample) precise() bool { return s.ended.Sub(s.began) <= 2*clockNoise }

func (c *Clock) observe(now, began, ended time.Time) { c.sample.Store(&sample{now, began, ended}) }

// Offset returns the time by which the store's clock is ahead. It is negative if that clock is
// behind, and 0 if the two differ by less than a second.
func (c *Clock) Offset() time.Duration { return time.Duration(c.offset.Load()) }

// Measure updates the offset, from the node's latest poll if that is recent.
//
// Otherwise it sets an alarm of [OwnKind] for a known time in the past, reads its age from the backlog,
// and deletes it, which works with every store. The hosts of a kind share the alarm, so one that a
// crash has left behind is deleted by the next such measurement.
func (c *Clock) Measure(ctx context.Context, b Backend, q Queue, kind string) error {
	if s := c.sample.Load(); s != nil && s.precise() && time.Since(s.ended) < sampleLife {
		c.apply(*s)
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, ProbeTimeoutOf(b))
	defer cancel()
	key := "clock/" + kind
	r, err := b.Fetch(ctx, key)
	if err != nil {
		return err
	}

	// Set the alarm. Its record needs a state, which is an arbitrary byte. Keep the new version in alarm.Old, for the
	// commit that deletes the alarm.
	alarm := Commit{Key: key, Old: r.Version, State: []byte{1}, SetAlarm: true, Alarm: clockOrigin}
	alarm.Old, err = b.Commit(ctx, alarm)
	if err != nil {
		return err
	}

	// Read the alarm's age. Then delete the alarm by setting its time to 0, even if the read has failed.
	readErr := c.read(ctx, q)
	alarm.Alarm = 0
	_, err = b.Commit(ctx, alarm)
	if errors.Is(err, protocol.ErrConflict) { // another host has set the alarm again, and deletes it
		err = nil
	}
	return errors.Join(readErr, err)
}

// read derives the offset from the age of the alarm at clockOrigin.
func (c *Clock) read(ctx context.Context, q Queue) error {
	began := time.Now()
	backlog, err := q.Backlog(ctx, OwnKind)
	if err != nil {
		return err
	}
	s := sample{now: clockOrigin.Time().Add(backlog.OldestAlarm), began: began, ended: time.Now()}
	if backlog.LateAlarms == 0 || !s.precise() {
		return errImprecise
	}
	c.apply(s)
	return nil
}

// apply updates the offset from a sample, unless the difference may be noise.
//
// If the store's clock is behind, the row of an alarm has the alarm's time plus the offset. To lease the
// row without a read, the host computes that sum again as the expected Due. If the offset varied with each
// measurement, the two would differ, and the alarm would have to wait for a read of the queue.
func (c *Clock) apply(s sample) {
	offset := s.now.Sub(s.began.Add(s.ended.Sub(s.began) / 2))
	threshold := clockTolerance
	if c.Offset() != 0 { // an offset near the tolerance must not come and go
		threshold /= 2
	}
	if offset.Abs() < threshold {
		offset = 0
	}
	if (offset - c.Offset()).Abs() > clockNoise {
		c.offset.Store(int64(offset.Round(time.Millisecond)))
	}
}

// storedAlarm returns the time at which the store should offer an alarm. It is never later than the
// alarm, even if the store's clock is ahead: that would make the alarm late once the clock is
// corrected, whereas an early offer does no harm.
func (c *Clock) storedAlarm(at AlarmTime) AlarmTime {
	offset := c.Offset()
	if at == 0 || offset >= 0 {
		return at
	}
	return AlarmTimeOf(at.Time().Add(offset))
}

// correct removes the lateness of alarms that only a store with a fast clock sees.
func (c *Clock) correct(b Backlog) Backlog {
	offset := c.Offset()
	if offset <= 0 {
		return b
	}
	b.OldestAlarm = max(b.OldestAlarm-offset, 0)
	if b.OldestAlarm == 0 {
		b.LateAlarms = 0
	}
	return b
}
