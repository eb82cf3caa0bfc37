//go:build postgres && linux

package stores_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A limitedService accepts a number of requests in each second, and takes 50 ms for each.
type limitedService struct {
	rate int

	mu                sync.Mutex
	perSecond         map[int64]int
	accepted          map[string]bool // by idempotency key
	refused, repeated int
}

func (s *limitedService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.admit(r.Header.Get("Idempotency-Key")) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	pause(r.Context(), 50*time.Millisecond)
}

func (s *limitedService) admit(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	second := time.Now().Unix()
	if s.perSecond[second] == s.rate {
		s.refused++
		return false
	}
	s.perSecond[second]++
	if s.accepted[id] {
		s.repeated++
	}
	s.accepted[id] = true
	return true
}

func (s *limitedService) counts() (accepted, refused, repeated int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.accepted), s.refused, s.repeated
}

// Three processes run the kind of docs/entities/throttle-a-service.md through a rolling restart. The
// service sets the pace, so the processes are nearly idle.
func TestPostgresProcessesKeepToARate(t *testing.T) {
	const rate = 20
	count := testenv.Size(200, 2000, 2000)
	programs := t.TempDir()
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", filepath.Join(programs, "host"), "./integration/stores/testdata/throttle")
	service := &limitedService{rate: rate, perSecond: make(map[int64]int), accepted: make(map[string]bool)}
	mock := httptest.NewServer(service)
	defer mock.Close()
	args := []string{"-store", newServer(t).url(), "-service", mock.URL}
	f, ids := newFleet(t), []string{"a", "b", "c"}
	for _, id := range ids {
		f.start(programs, id, args...)
	}

	var keys []string
	for i := range count {
		keys = append(keys, fmt.Sprint("order:", i))
	}
	fanOut := entity.Method[[]string, struct{}]{Kind: "webhook", Name: "fan-out"}
	began := time.Now()
	for batch := range slices.Chunk(keys, entity.MaxMessages) {
		_, err := fanOut.Call(t.Context(), f.node, "sender", batch)
		must(t, err)
	}
	awaitAccepted := func(n int) {
		f.await(fmt.Sprint(n, " requests are accepted"), func() bool {
			accepted, _, _ := service.counts()
			return accepted >= n
		})
	}
	for i, id := range ids {
		awaitAccepted((i + 1) * count / 4)
		f.stop(id)
		f.start(programs, id, args...)
	}
	awaitAccepted(count)

	took, ideal := time.Since(began), time.Duration(count)*time.Second/rate
	_, refused, repeated := service.counts()
	t.Logf("%d messages took %v, or %.2f times the ideal; %d requests were refused, and %d repeated",
		count, took.Round(time.Millisecond), took.Seconds()/ideal.Seconds(), refused, repeated)
	if count < 2000 { // the start and the restarts dominate a short run
		return
	}
	if took > ideal*12/10 || refused >= count*5/100 {
		t.Errorf("want at most 1.2 times the ideal time, and under 5%% refused")
	}
}
