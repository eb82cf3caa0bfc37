package clusterhttp

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

const (
	// A survey starts at most every minInterval, and less often in a large cluster: it then reaches
	// 40 members per second on average.
	minInterval       = 2 * time.Second
	intervalPerMember = 25 * time.Millisecond

	// replyTime is how long a survey waits for a member.
	replyTime = 1500 * time.Millisecond

	// resampleTime separates the two samples of a first survey. Hosts update their counters once a second.
	resampleTime = 1200 * time.Millisecond

	// firstSurveyTime limits the wait of a request for which no survey is recent enough. The page
	// gives up after 5 seconds.
	firstSurveyTime = 2*replyTime + 200*time.Millisecond
)

// surveyInterval returns the least time between the starts of two surveys.
func surveyInterval(members int) time.Duration {
	return max(minInterval, time.Duration(members)*intervalPerMember)
}

// A survey holds the results of one round of requests to all running members. It is immutable.
// The zero value has reached no member.
type survey struct {
	time     time.Time // of the requests
	interval time.Duration

	members    map[string]memberReport
	history    map[string][]sample // by kind, oldest first
	roundTrips map[string]time.Duration

	agreed bool   // the members had the same ring
	digest uint64 // of that ring
}

// A memberReport is the reply of a member to a survey.
type memberReport struct {
	membership.MemberEntities
	recent map[string]activity // by kind

	// unmeasured is set if the member has counted failures, and no earlier report shows when.
	unmeasured bool
}

// current reports whether the survey still describes the cluster.
func (s *survey) current() bool { return time.Since(s.time) <= 2*s.interval+replyTime }

// A surveyor runs surveys while requests ask for them, and shares each among all requests. It is
// safe for concurrent use.
type surveyor struct {
	cluster *membership.Cluster
	agree   func(context.Context) bool
	meter   meter // belongs to the running survey

	mu      sync.Mutex
	last    survey
	running chan struct{} // closed when the running survey ends; nil if there is none
}

// latest returns a current survey, or the zero value if there is none in time. A silent member
// delays only a request that would otherwise have no survey.
func (s *surveyor) latest(ctx context.Context) survey {
	last, running := s.startIfDue()
	if running == nil {
		return last
	}
	wait := firstSurveyTime
	if last.current() {
		wait = answerTime
	}
	select {
	case <-running:
	case <-time.After(wait):
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !last.current() && !s.last.current() {
		return survey{}
	}
	return s.last
}

// startIfDue starts a survey unless one is running or recent. It returns the last survey, and the
// channel of the running one.
func (s *surveyor) startIfDue() (last survey, running <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil && time.Since(s.last.time) >= s.last.interval {
		s.running = make(chan struct{})
		go s.run()
	}
	return s.last, s.running
}

// run takes a survey. It outlives the request that started it, because others share the result.
func (s *surveyor) run() {
	next := survey{digest: s.cluster.State().Digest}
	var all sync.WaitGroup
	all.Go(func() { next.agreed = s.agree(context.Background()) })
	all.Go(func() { next.roundTrips = s.ping() })
	all.Go(func() { s.measure(&next) })
	all.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = next
	close(s.running)
	s.running = nil
}

func (s *surveyor) ping() map[string]time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	roundTrips := make(map[string]time.Duration)
	for _, l := range s.cluster.Links(ctx) {
		roundTrips[l.Node] = l.RoundTrip
	}
	return roundTrips
}

// measure fills in the members' reports. After a pause in the surveys, one sample cannot tell an
// overload from the counts of a past one, so it may take a second.
func (s *surveyor) measure(next *survey) {
	resumed := s.meter.paused(time.Now())
	s.sample(next)
	if !resumed || !anyUnmeasured(next.members) {
		return
	}
	select {
	case <-time.After(time.Until(next.time.Add(resampleTime))):
		s.sample(next)
	case <-s.cluster.Kernel().Done():
	}
}

func anyUnmeasured(reports map[string]memberReport) bool {
	for _, r := range reports {
		if r.unmeasured {
			return true
		}
	}
	return false
}

// sample requests the statistics of every running member once, and stores them in next.
func (s *surveyor) sample(next *survey) {
	members := s.cluster.Members()
	next.time = time.Now()
	next.interval = surveyInterval(len(members))

	// A census asks all members for their statistics. It waits for only half of the time of ctx, hence the doubled
	// timeout.
	ctx, cancel := context.WithTimeout(context.Background(), 2*replyTime)
	defer cancel()
	census, err := membership.Operator{Kernel: s.cluster.Kernel(), Node: s.cluster.ID()}.Census(ctx)

	// Start with an empty reply for every running member, because a census omits those with nothing to report.
	replies := make(map[string]membership.MemberEntities)
	for _, m := range members {
		if !running(m) {
			continue
		}
		reply := membership.MemberEntities{Node: m.ID}
		if err != nil {
			reply.Error = err.Error()
		}
		replies[m.ID] = reply
	}
	for _, reply := range census {
		if _, asked := replies[reply.Node]; asked {
			replies[reply.Node] = reply
		}
	}

	// The meter compares the counters with those of earlier samples, to find the recent activity.
	next.members, next.history = s.meter.add(next.time, next.interval, replies)
}

func running(m membership.Member) bool {
	return m.Status == membership.StatusAlive || m.Status == membership.StatusSuspect
}
