package route

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/internal/random"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file derives the time limits of a call from the Kind.Timeout that its host announces.

const (
	// locateTimeout limits the wait of a message or an alarm for its entity to start.
	locateTimeout = 5 * time.Minute

	// unlimited is a timeout that is never reached. A call without one would get the node's CallTimeout.
	unlimited = 365 * 24 * time.Hour

	// replyMargin is the time for the commit and the reply of a handler that has used all its time.
	replyMargin = 2 * time.Second
)

// delivers reports whether c delivers a message or an alarm.
func (c *call) delivers() bool { return c.inv.Message != "" || c.event == protocol.AlarmEvent }

// runNested runs the call of a view for a handler. It ends up to a tenth sooner than the handler's time does.
//
// Two handlers that read each other's keys wait until one of them fails. If they began together, they would also
// fail together, and the next jobs of their keys would begin together again. The random deadline lets one fail
// first, so that the other gets its answer.
func (c *call) runNested(ctx context.Context) ([]byte, error) {
	deadline, bounded := ctx.Deadline()
	spread := time.Until(deadline) / 10
	if !bounded || spread <= 0 {
		return c.run[[]byte](ctx)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(-random.N(spread)))
	defer cancel()
	c.exceeded = "the calling handler is near its deadline or Kind.Timeout, as when two handlers read each other's keys"
	return c.run[[]byte](ctx)
}

// attemptLimit returns the timeout to add to an attempt at a host, or 0 for none.
func (c *call) attemptLimit(ctx context.Context, host Host) time.Duration {
	if host.Instance.Timeout == 0 && !c.delivers() {
		return 0
	}
	if _, bounded := ctx.Deadline(); bounded {
		return 0
	}
	if c.delivers() {
		// The host limits the handler. The wait for the key's other handlers is not a failure.
		return unlimited
	}
	return c.defaultTimeout(host)
}

// defaultTimeout returns the time that an attempt at a host gets if its call has no deadline.
func (c *call) defaultTimeout(host Host) time.Duration {
	return host.Instance.Timeout + c.router.cluster.Kernel().CallTimeout()
}

// grace returns how long an attempt waits for a live host that no longer owns the key.
func (c *call) grace(host Host) time.Duration {
	if c.delivers() { // the host answers once the handler has returned, or has been killed
		return unlimited
	}
	return max(host.Instance.Timeout, protocol.MoveGrace) + replyMargin
}

// noteTimeout records the limit of an attempt that has failed with err, if it has timed out at a
// limit that its caller did not set.
func (c *call) noteTimeout(caller context.Context, host Host, err error) {
	_, bounded := caller.Deadline()
	if bounded && !c.defaulted || !errors.Is(err, transport.ErrTimeout) || protocol.HandlerError(err) != nil {
		return
	}
	callTimeout := c.router.cluster.Kernel().CallTimeout()
	if timeout := host.Instance.Timeout; timeout > 0 {
		c.exceeded = fmt.Sprintf("the call exceeded Kind.Timeout of %v plus Config.CallTimeout of %v", timeout, callTimeout)
		return
	}
	c.exceeded = fmt.Sprintf("the call exceeded Config.CallTimeout of %v; give its context a deadline, or set Kind.Timeout", callTimeout)
}

// withLimit adds the limit that an attempt has exceeded to the error of a call that has timed out. The
// result matches the same errors as err.
func (c *call) withLimit(err error) error {
	request, ok := err.(*genserver.RequestError)
	if c.exceeded == "" || !ok {
		return err
	}
	named := *request
	remote, _ := request.Err.(*genserver.Error)
	switch {
	case request.Verbatim && remote != nil && protocol.IsContextCode(remote.Code):
		// The handler's context was canceled if the caller noticed the deadline before the host did.
		named.Err = &genserver.Error{Code: remote.Code, Text: remote.Text + ": " + c.exceeded, Data: remote.Data}
	case !request.Verbatim && errors.Is(err, transport.ErrTimeout):
		named.Err = fmt.Errorf("%w: %s", request.Err, c.exceeded)
	}
	return &named
}

// withHold adds the hold of another host to the error of a call that has waited for it and timed out. The last
// attempt may have ended at any step, so its error need not show that. The result matches the same errors as err.
func (c *call) withHold(err error) error {
	request, ok := err.(*genserver.RequestError)
	if !c.held || !ok || request.Verbatim || !errors.Is(err, transport.ErrTimeout) {
		return err
	}
	hold := protocol.OutcomeOf(protocol.ErrHeld).Text
	if strings.Contains(err.Error(), hold) {
		return err
	}
	named := *request
	named.Err = fmt.Errorf("%w; an earlier attempt found that %s", request.Err, hold)
	return &named
}
