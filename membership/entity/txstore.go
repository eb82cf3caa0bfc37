package entity

import (
	"context"
	"time"
)

// A TxStore is a [Store] that also keeps a queue of messages and alarms, and
// changes the queue in the same transaction as a state. Kinds with methods need
// one. Packages pgstore, mysqlstore, sqlitestore and storetest implement it, and
// storetest.Conformance checks an implementation.
//
// Load and Swap work on the same records as Fetch and Commit. Swap preserves the
// key's Meta and its alarm.
//
// Times in the queue come from the store's clock, and have a resolution of a
// microsecond. Kinds in the queue have at most 255 bytes.
type TxStore interface {
	Store

	// Fetch returns the key's latest record, or the zero Record if the key was
	// never written. The caller owns the returned slices.
	Fetch(ctx context.Context, kind, key string) (Record, error)

	// Commit applies all of c durably, or none of it, and returns the new version,
	// which is greater than c.Old. It does not modify or retain the slices of c.
	//
	// The error wraps [ErrConflict] if the key's version is not c.Old, or if a
	// message in c.Consume is missing. Errors otherwise mean what they mean for Swap.
	Commit(ctx context.Context, c Commit) (version uint64, err error)

	// Claim returns up to limit messages and alarms of a kind that are due,
	// preferring the earliest, in no particular order. They stay in the queue.
	// Claim postpones each to 1s<<Attempts from now, or an hour at most, and then
	// increments Attempts. It returns the new values. Concurrent claims return
	// different rows. A claim adds no row once its bodies have reached 4 MiB.
	//
	// The cost must not grow with the number of rows that are not yet due.
	Claim(ctx context.Context, kind string, limit int) ([]Message, error)

	// Backlog measures a kind's queue. Each host calls it about every 10 seconds,
	// so its cost must not grow with the number of alarms that are not yet due.
	Backlog(ctx context.Context, kind string) (Backlog, error)
}

// A VersionFetcher is a [TxStore] that can read the version of a key without its state. A host needs no
// more to answer a [View] of an active key, and an instance of service.Start calls it once a second for each watched key.
// The stores of this module implement it.
//
// Hosts ignore the method on a type that embeds a VersionFetcher, because it would bypass that type's
// own Fetch. A wrapper that wants it called must keep its store in a named field.
type VersionFetcher interface {
	// FetchVersion returns the Version that Fetch would return.
	FetchVersion(ctx context.Context, kind, key string) (version uint64, err error)
}

// A LeaseStore is a [TxStore] whose hosts choose the rows that they deliver, and set their delays.
// They use it instead of Claim, which cannot tell a row that waits from one that has failed, and
// returns the backlog of one key ahead of all other keys. The stores of this module implement it.
//
// A type that embeds a LeaseStore inherits these methods. [Start] checks that they return a test
// message as Commit has written it. If not, as when the type prefixes kinds or encrypts bodies, the
// host logs a warning and uses Claim. Otherwise it does not call Claim, even if the type overrides it.
//
// A host leases a row by postponing it, and postpones it again for as long as it holds the row.
type LeaseStore interface {
	TxStore

	// Upcoming returns the first rows of each kind that match q, all in the order of Due, and the
	// store's time. It changes nothing. The cost must not grow with the rows that are due before
	// q.From or after q.Within. A node polls all its idle kinds that have the same Store with one
	// call, twice a second.
	Upcoming(ctx context.Context, q QueueQuery) (rows []QueueEntry, now time.Time, err error)

	// Reschedule applies each change whose row exists and meets its conditions, and returns those
	// rows with their new values, in no particular order. It may skip a row that another
	// transaction is changing. Each change names a different row. After an error, any of them may
	// have been applied.
	Reschedule(ctx context.Context, changes []QueueChange) ([]Message, error)

	// Kinds returns the kinds that have rows in the queue, in no particular order. The cost must
	// not grow with the number of rows of a kind.
	Kinds(ctx context.Context) ([]string, error)
}

// A QueueQuery selects rows for [LeaseStore.Upcoming].
type QueueQuery struct {
	// Kinds lists the kinds of the rows, each once.
	Kinds []string

	// From is the earliest Due of the rows. The zero time means no limit.
	From time.Time

	// Within is the time from now until the latest Due of the rows.
	Within time.Duration

	// Skip lists keys whose messages are omitted. Their alarms are not.
	Skip []string

	// Limit is the maximum number of rows of each kind.
	Limit int
}

// A QueueEntry describes a row of the queue without its body.
type QueueEntry struct {
	// ID, Kind and Key are those of the [Message].
	ID, Kind, Key string

	// Alarm reports whether the row is an alarm.
	Alarm bool

	// Size is the length of the body in bytes.
	Size int

	// Due is the time from which the row may be delivered.
	Due time.Time

	// Attempts is that of the [Message].
	Attempts int
}

// A QueueChange is a conditional change of one row, for [LeaseStore.Reschedule].
type QueueChange struct {
	// ID identifies the row. If it is empty, the row is the alarm of Kind and Key.
	ID string

	// Kind and Key are used only if ID is empty.
	Kind, Key string

	// OldDue is the Due that the row must have. The zero time matches any.
	OldDue time.Time

	// OldAttempts is the Attempts that the row must have.
	OldAttempts int

	// Delay is the time from now until the row's new Due. It is not negative.
	Delay time.Duration

	// Attempts is the row's new Attempts.
	Attempts int

	// WithBody requests the row's Body in the result, which otherwise omits it.
	WithBody bool

	// Mark, if positive, rounds the new Due up to the next time that is Mark microseconds past a
	// whole second. It is below 1,000,000. Hosts use it to tell a lease that has expired in a crash
	// from a backoff. With a store that ignores it, a crash counts as an attempt of every row that
	// the host held.
	Mark int
}

// A Record is for authors of stores; an application uses Tx.State. It is the stored form
// of one key.
type Record struct {
	// State is the encoded state. It is empty for a deleted key.
	State []byte

	// Meta holds the receipts of calls and other data of this package. It is opaque
	// to the store, and outlives a deletion.
	Meta []byte

	// Version grows with every write, by any amount. It is 0 for a key that was
	// never written.
	Version uint64
}

// A Commit is for authors of stores; an application uses [Tx]. It is one transaction on a
// key of a [TxStore].
type Commit struct {
	// Kind and Key identify the record.
	Kind, Key string

	// Old is the version that the record must have.
	Old uint64

	// State and Meta replace those of the record.
	State, Meta []byte

	// SetAlarm replaces the key's alarm with one that is due at Alarm and has no
	// attempts. If it is false, the alarm is unchanged.
	SetAlarm bool

	// Alarm is the time of the new alarm. The zero time deletes the alarm. The store
	// rounds any other up to a microsecond, and clamps it to the years 1970 to 9999.
	Alarm time.Time

	// Send lists the messages to add to the queue. Each needs a Method, and an ID
	// that is not in the queue. The store sets Attempts to 0, Created to the current
	// time, and Due to 2 seconds later, because the sender passes the message on at once.
	// For a delayed message, see [Enqueuer].
	Send []Message

	// Consume lists the IDs of the messages to remove from the queue. An ID counts
	// as missing if it is repeated, belongs to an alarm, or belongs to a message
	// for another kind or key.
	Consume []string

	// SetDocument replaces the key's document with Document. If it is false, the document is
	// unchanged. Only a [DocumentStore] applies it.
	SetDocument bool

	// Document is the new document, in JSON. If it is empty or null, the document is deleted. The
	// store replaces U+0000 and invalid Unicode, which some databases reject, with U+FFFD.
	Document []byte

	//lint:ignore U1000 Package store reaches it through a promoted, unexported method.
	attachment
}

// A Message is for authors of stores; an application calls [Method.Send] or
// [Method.Enqueue]. It is a row in the queue of a [TxStore]: a call of a method that has
// not yet committed, or a key's alarm.
type Message struct {
	// ID identifies the row among those of all kinds. The sender of a message
	// chooses 32 lowercase hexadecimal digits. The store derives the ID of an alarm
	// from its kind and key.
	ID string

	// Kind and Key identify the receiver.
	Kind, Key string

	// Method is the name of the method to call. It is empty for an alarm.
	Method string

	// Body holds the request. It is opaque to the store, and empty for an alarm.
	Body []byte

	// Created is the time at which a message was sent, or for which an alarm or a
	// delayed message is scheduled.
	Created time.Time

	// Due is the time from which Claim returns the row.
	Due time.Time

	// Attempts is the number of times that Claim has returned the row. With a [LeaseStore], it
	// counts the attempts that have failed, plus one while a host holds the row.
	Attempts int
}

// A Backlog describes the unfinished work in one kind's queue. A store may cap the
// counts, to bound the cost of counting. The stores of this module stop at 10,000.
type Backlog struct {
	// Messages is the number of messages to the kind, whether or not they are due. A
	// delayed message counts from its scheduled time.
	Messages int

	// LateAlarms is the number of alarms whose scheduled time has come, including
	// those that Claim has postponed.
	LateAlarms int

	// OldestMessage is the age of the oldest message, or 0 if there is none.
	OldestMessage time.Duration

	// OldestAlarm is the time since the earliest late alarm was scheduled to run,
	// or 0 if there is none.
	OldestAlarm time.Duration
}

// A Scanner is a [Store] that can list its keys.
type Scanner interface {
	// Scan returns a page of at most limit keys of a kind, in no particular order,
	// skipping deleted keys. The limit must be positive. Pass an empty cursor for the
	// first page, and then each returned next, until that is empty. Cursors are
	// otherwise opaque.
	//
	// A store also bounds the bytes and the work of one page, so any page can be
	// short or empty. The pages are not a snapshot, but a key that exists throughout
	// the scan appears exactly once. The caller owns the returned slices.
	Scan(ctx context.Context, kind, cursor string, limit int) (page []Entry, next string, err error)
}

// An Entry is a key with its encoded state.
type Entry struct {
	// Key is the entity's key.
	Key string

	// State is the encoded state. It is never empty.
	State []byte
}

// A QueueAdmin is a [TxStore] whose queue an operator can inspect and repair.
type QueueAdmin interface {
	// Pending returns up to limit messages and late alarms of a kind, in the order
	// of Created. It changes nothing.
	Pending(ctx context.Context, kind string, limit int) ([]Message, error)

	// Retry makes a row due now and resets its Attempts, and reports whether the row
	// exists. An alarm does not become due before its scheduled time.
	Retry(ctx context.Context, id string) (found bool, err error)

	// Drop deletes a row, and reports whether it existed. A message that Drop found
	// never takes effect. A dropped alarm stays unscheduled until its time changes.
	Drop(ctx context.Context, id string) (found bool, err error)
}

// A QueueEditor is a [QueueAdmin] that finds rows by their kind and key. The stores of this module
// implement it. With any other QueueAdmin, an [Admin] can retry and drop only the [MaxAdminRows] oldest
// rows of a kind. That limit also applies to a type whose inherited methods of [LeaseStore] fail their check.
type QueueEditor interface {
	QueueAdmin

	// Has reports whether the row with the given ID exists, and belongs to kind.
	Has(ctx context.Context, kind, id string) (bool, error)

	// RetryFailed is like Retry for each message and late alarm of a kind whose Attempts is
	// positive, and counts them. It may skip a row that another transaction is changing. After an
	// error, any of the rows may have been changed.
	RetryFailed(ctx context.Context, kind string) (int, error)

	// DropMessages is like Drop for each message to a key, and counts them. It keeps the key's
	// alarm.
	DropMessages(ctx context.Context, kind, key string) (int, error)
}
