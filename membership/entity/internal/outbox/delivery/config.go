package delivery

import (
	"context"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/gate"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Config configures the outbox of a host, in either mode.
type Config struct {
	Life     context.Context // of the host
	Kind     string
	Log      *slog.Logger
	Routes   *route.Registry
	Schedule *Schedule

	// These fields hold the settings of entity.Kind.
	MaxQueue     int
	Limits       policy.Limits
	StoreTimeout time.Duration

	// MaxAttempts is that of entity.Kind. It applies only to the deliveries to the host's own kind.
	MaxAttempts int

	// Paused reports whether an operator has paused those deliveries, the host only stands in during a drain, or
	// a separated instance has yet to notice it.
	Paused func() bool

	// Gate is that of the host.
	Gate *gate.Gate

	// Busy reports whether the entity of a key is running a handler on this host.
	Busy func(key string) bool

	// Failed, if not nil, is told of every failure that the outbox would log, and of every postponement.
	Failed FailureFunc

	// NoJitter makes the backoff of a row in a store exact, for the test kit.
	NoJitter bool
}

// Capacity returns the number of alarms and stored messages that a host holds.
func (c *Config) Capacity() int { return max(c.MaxQueue, 2*c.Limits.MaxDeliveries) }

// A FailureFunc receives the error of an attempt to deliver a message or an alarm.
type FailureFunc = func(m store.Message, err error)
