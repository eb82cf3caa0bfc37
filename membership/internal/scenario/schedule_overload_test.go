package scenario_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A third of the schedules of TestSchedules also end with an overload. These have no earlier steps.
func TestSchedulesOfOverloads(t *testing.T) {
	runSchedules(t, "overloads", testenv.Size[uint64](2, 40, 300), func(s *schedule, w *world) {
		if s.deploy(w) {
			s.checkOverload()
		}
	})
}

// surveyEvery is the interval at which an open page surveys the members.
const surveyEvery = 2 * time.Second

// A surge sends the calls of an overload from one member.
type surge struct {
	*schedule
	overload
	sender *observer

	calls    overloadLedger
	requests sync.WaitGroup
}

// checkOverload draws an overload. It checks that the pool or the entity keeps its capacity, runs no call that
// it has refused, and recovers, and that the live page shows the overload while it lasts.
func (s *schedule) checkOverload() {
	if len(s.routing()) == 0 || s.t.Failed() {
		return
	}
	s.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 3 * time.Millisecond})
	u := &surge{schedule: s, overload: drawOverload(s.seed, s.dice), sender: pick(s.dice, s.routing()...)}
	s.note("overload %+v", u.overload)

	staff := &staff{schedule: s, program: pick(s.dice, "service.Run", "service.Run with Leave"), prefix: "o"}
	staff.adjust = busyProgram{u.overload, &u.calls, storetest.NewMemory()}.configure
	defer staff.close()
	u.hire(staff)
	u.hire(staff)
	elapse(3 * time.Second)
	u.awaitFailoverDelay()
	busy := u.answering(staff)
	u.wantCalmPage("before")
	closePage := u.openPage()
	defer closePage()

	u.offer(u.load, 3*time.Second, true)
	if u.rollout {
		u.requests.Go(func() {
			staff.dismiss(busy)
			u.hire(staff)
		})
		u.offer(u.load, 5*time.Second, true)
	}
	u.offer(u.load, 2*time.Second, true)
	u.checkPeak()

	u.offer(0.4, time.Second, true)
	u.offer(0.4, 2*time.Second, false)
	u.requests.Wait()
	u.checkRefusals()
	if u.isOfEntity() {
		u.checkCommits()
	}

	elapse(15*time.Second + surveyEvery) // the page shows an overload for 15 s after its last sign
	u.wantCalmPage("after")
}

// hire starts a process of the program.
func (u *surge) hire(s *staff) {
	p := s.hire()
	u.ok("register", p.node.Load().Pool(busyServer).Register(u.Context()))
}

// awaitFailoverDelay waits as the first hosts of a kind in memory do, if an earlier step has left a member down. That
// member may have hosted the kind.
func (u *surge) awaitFailoverDelay() {
	isDown := func(m membership.Member) bool { return m.Status == membership.StatusDown }
	if u.target == entityInMemory && slices.ContainsFunc(u.sender.Members(), isDown) {
		elapse(15 * time.Second)
	}
}

// answering returns the process that answers one call. For an entity, that is its host.
func (u *surge) answering(s *staff) *process {
	by, err := u.work(u.calls.begin())
	u.ok("the first call", err)
	return s.all[slices.IndexFunc(s.all, func(p *process) bool { return p.id == by })]
}

// offer starts calls for the time d, at a multiple of the capacity.
func (u *surge) offer(load float64, d time.Duration, mayFail bool) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		id := u.calls.begin()
		u.requests.Go(func() { u.call(id, mayFail) })
		if id%u.noteEvery == 0 && u.urgent {
			u.requests.Go(func() { u.callUrgently(id) })
		}
		if id%u.noteEvery == 0 && u.patient {
			u.requests.Go(func() { u.callPatiently(id) })
		}
		elapse(time.Duration(float64(time.Second) / (load * busyRate)))
	}
}

// work makes one call of the load, and returns the node that has answered it.
func (u *surge) work(id int) (by string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if u.isOfEntity() {
		return hotWork.Call(ctx, u.sender.Cluster, hotKey, id)
	}
	call := membership.KeyCall{Key: strconv.Itoa(id), Server: busyServer, Event: "work", Value: id, Copies: u.copies}
	return membership.CallPool[string](ctx, u.sender.Pool(busyServer), call)
}

// call calls work, and records the result.
func (u *surge) call(id int, mayFail bool) {
	began := time.Now()
	by, err := u.work(id)
	safeToRetry := transport.NotDelivered
	if u.isOfEntity() {
		safeToRetry = entity.SafeToRetry
	}

	u.calls.mu.Lock()
	defer u.calls.mu.Unlock()
	switch {
	case err == nil:
		u.calls.answers = append(u.calls.answers, answer{id, time.Now(), by})
	case !mayFail:
		u.Errorf("a call has failed after the overload: %v", err)
	case errors.Is(err, transport.ErrOverload) && safeToRetry(err):
		u.calls.refused = append(u.calls.refused, id)
		if took := time.Since(began); took < time.Second/2 && u.target != entityInStore {
			u.Errorf("a call was refused after %v, within half of its time", took)
		}
	case !errors.Is(err, transport.ErrTimeout):
		u.Errorf("a call has failed with %v, want a timeout or a refusal", err)
	}
}

// callUrgently makes a call that overtakes the queue of a member, and so must succeed.
func (u *surge) callUrgently(id int) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	member, _ := u.sender.Pool(busyServer).Ring().Owner(strconv.Itoa(id))
	note := genserver.Message{Ref: busyServer + "@" + member, Event: "note", Value: struct{}{}, Urgent: true}
	if _, err := genserver.Do[bool](ctx, u.sender.Kernel(), note); err != nil {
		u.Errorf("an urgent call has failed: %v", err)
	}
}

// callPatiently makes a call whose deadline outlasts any queue of the overload, and which so must succeed.
func (u *surge) callPatiently(id int) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var err error
	if u.isOfEntity() {
		_, err = hotNote.Call(ctx, u.sender.Cluster, hotKey, struct{}{})
	} else {
		note := membership.KeyCall{Key: strconv.Itoa(id), Server: busyServer, Event: "note", Value: struct{}{}}
		_, err = membership.CallPool[bool](ctx, u.sender.Pool(busyServer), note)
	}
	if err != nil {
		u.Errorf("a call with a long deadline has failed: %v", err)
	}
}

// checkPeak continues the overload. It checks the goodput, and that the page then names each node that has answered.
func (u *surge) checkPeak() {
	const seconds = 2
	began := time.Now()
	u.offer(u.load, seconds*time.Second, true)

	answers, nodes := u.calls.answeredSince(began)
	if answers < seconds*busyRate*9/10 {
		u.Errorf("%d calls were answered in %d s, want 90%% of the capacity of %d", answers, seconds, seconds*busyRate)
	}
	overloaded := u.overloadedOnPage()
	for _, id := range nodes {
		if !slices.Contains(overloaded, id) {
			u.Errorf("the page shows an overload on %v, and not on %s", overloaded, id)
		}
	}
}

// openPage polls the page as a browser does, because it derives an entity's overload from successive surveys.
func (u *surge) openPage() (closePage func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() {
		for pause(ctx, surveyEvery) == nil {
			u.overloadedOnPage()
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

func (u *surge) wantCalmPage(when string) {
	if nodes := u.overloadedOnPage(); len(nodes) > 0 {
		u.Errorf("%s the overload, the page shows one on %v", when, nodes)
	}
}

// overloadedOnPage returns the nodes that have the problem "overload" on the sender's live page.
func (u *surge) overloadedOnPage() (nodes []string) {
	request, reply := httptest.NewRequest(http.MethodGet, "http://localhost/api/v1/state", nil), httptest.NewRecorder()
	request.RemoteAddr = "127.0.0.1:1"
	u.sender.probes.ServeHTTP(reply, request)

	var state struct{ Problems []clusterhttp.Problem }
	if err := json.Unmarshal(reply.Body.Bytes(), &state); err != nil || reply.Code != http.StatusOK {
		u.Errorf("the page has replied with status %d and %q: %v", reply.Code, reply.Body, err)
	}
	for _, p := range state.Problems {
		if p.Type == "overload" {
			nodes = append(nodes, p.Nodes...)
		}
	}
	return nodes
}

// checkRefusals checks that some calls were refused, that none of those has run, and that no call has run twice.
func (u *surge) checkRefusals() {
	if len(u.calls.refused) == 0 {
		u.Errorf("no call was refused")
	}

	// While a stored key moves, a run can lose a conflict. It is then discarded, and its call is repeated,
	// and may be refused. checkCommits covers that case.
	if u.target == entityInStore && u.rollout {
		return
	}
	if _, repeated := u.calls.count(); repeated > 0 {
		u.Errorf("%d calls have run twice", repeated)
	}
	for _, id := range u.calls.refused {
		if u.calls.ends[id] > 0 {
			u.Errorf("call %d has run, although it was refused", id)
		}
	}
}

// checkCommits checks that the entity's state includes each answered call, no refused one, and none twice.
func (u *surge) checkCommits() {
	last, err := hotNote.Call(u.Context(), u.sender.Cluster, hotKey, struct{}{})
	u.ok("read the state", err)
	commits := u.calls.commits(last)

	for id, n := range commits {
		if n > 1 {
			u.Errorf("call %d has committed %d times", id, n)
		}
	}
	for _, a := range u.calls.answers {
		if commits[a.call] == 0 {
			u.Errorf("call %d was answered, and has not committed", a.call)
		}
	}
	for _, id := range u.calls.refused {
		if commits[id] > 0 {
			u.Errorf("call %d has committed, although it was refused", id)
		}
	}
}
