package overload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The test binary also serves as the process of a stage.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == Flag {
		if err := Serve(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	testenv.Main(m)
}

func TestEveryDesignAnswers(t *testing.T) {
	b := bench{deadline: time.Minute}
	slow := b.withSlowMember("slow member", stage{Kind: front, PerMember: 1})
	_, err := runAll(both(b.plain(), b.twoStages(), b.hotEntity(), slow), func(s *deployment) (float64, error) {
		megabytes, err := s.memory()
		if err == nil && megabytes <= 0 {
			err = fmt.Errorf("%s has %g MB", s.name, megabytes)
		}
		return megabytes, errors.Join(err, s.callFirst())
	})
	if err != nil {
		t.Error(err)
	}
}

// An inProcess client calls a resource directly, so that calls queue as they do behind gRPC.
type inProcess struct{ *resource }

func (c inProcess) call(ctx context.Context, req request) error { return c.use(ctx, req.Stall) }
func (inProcess) close()                                        {}

// The load must be open-loop: a closed one could not make a queue without shedding collapse.
func TestSweepShowsACollapse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := bench{deadline: time.Second}.bounded()
		curve := sweep([]*deployment{{design: d, contender: GRPC, client: inProcess{newResource(d.workers[0])}}})[0]

		// The period has 800 arrivals on average, so three standard deviations are 9% of the capacity.
		if calm := curve[0]; calm.goodput < 71 || calm.goodput > 89 || calm.failures != 0 || calm.answer < 40 {
			t.Errorf("got %+v at 0.8x, want a goodput of about 80%%, and no failure", calm)
		}
		if got := lowestGoodput(curve[1:]); got > 5 {
			t.Errorf("the lowest goodput is %g%%, want a collapse", got)
		}
	})
}
