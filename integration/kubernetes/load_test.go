//go:build kubernetes && linux

package kubernetes_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const workers, keysPerWorker = 6, 50

// A load adds items to carts through the service, and checks each reply against a ledger. It
// never retries. Half of its workers keep their connection open, as they could with kube-proxy.
type load struct {
	*namespace
	endpoints atomic.Pointer[[]string]
	tolerant  atomic.Bool // a failed call is no error, because the test is crashing pods
	patient   atomic.Bool // calls wait while no pod is ready
	rounds    [workers]atomic.Int64
	stop      func()

	acknowledged, failed atomic.Int64
}

func (n *namespace) startLoad() *load {
	l := &load{namespace: n}
	ctx, cancel := context.WithCancel(n.Context())
	var running sync.WaitGroup
	l.stop = func() { cancel(); running.Wait() }
	n.Cleanup(l.stop)
	l.endpoints.Store(new([]string))
	n.await("an endpoint", func() bool { l.refresh(); return len(*l.endpoints.Load()) > 0 })
	running.Go(func() {
		for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; <-tick {
			l.refresh()
		}
	})
	for worker := range workers {
		running.Go(func() { l.work(ctx, worker) })
	}
	l.checkAll()
	return l
}

// refresh reads the service's ready endpoints.
func (l *load) refresh() {
	var list struct {
		Items []struct {
			Ports     []struct{ Port int }
			Endpoints []struct {
				Addresses  []string
				Conditions struct{ Ready bool }
			}
		}
	}
	url := "/apis/discovery.k8s.io/v1/namespaces/" + l.name + "/endpointslices?labelSelector=kubernetes.io/service-name=carts"
	if l.call("GET", url, nil, &list) != nil {
		return
	}
	var addrs []string
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				addrs = append(addrs, fmt.Sprint(e.Addresses[0], ":", slice.Ports[0].Port))
			}
		}
	}
	l.endpoints.Store(&addrs)
}

// dial connects to a random ready pod.
func (l *load) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	for tick := time.Tick(50 * time.Millisecond); l.Context().Err() == nil; <-tick {
		if addrs := *l.endpoints.Load(); len(addrs) > 0 {
			return (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addrs[rand.N(len(addrs))])
		} else if !l.patient.Load() {
			return nil, errors.New("no pod is ready")
		}
	}
	return nil, l.Context().Err()
}

// work increments the worker's keys in turn. A reply must exceed the previous one, or an update was
// lost, and must not exceed the number of calls, or one was repeated.
func (l *load) work(ctx context.Context, worker int) {
	client := &http.Client{Transport: &http.Transport{DialContext: l.dial, DisableKeepAlives: worker%2 == 0}}
	defer client.CloseIdleConnections()
	var last [keysPerWorker]int
	tick := time.Tick(40 * time.Millisecond)
	for calls := 1; ; calls++ {
		complete := true
		for key := range last {
			<-tick
			got, err := l.add(ctx, client, fmt.Sprint(worker, "-", key))
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				complete = false
				if l.failed.Add(1); !l.tolerant.Load() {
					l.Errorf("%s: key %d-%d: %v", time.Now().Format(time.StampMilli), worker, key, err)
				}
				continue
			case got <= last[key] || got > calls:
				l.Errorf("%s: key %d-%d went from %d to %d in call %d", time.Now().Format(time.StampMilli), worker, key, last[key], got, calls)
			}
			last[key] = got
			l.acknowledged.Add(1)
		}
		if complete {
			l.rounds[worker].Add(1)
		}
	}
}

func (l *load) add(ctx context.Context, client *http.Client, user string) (int, error) {
	timeout := patience
	if l.tolerant.Load() {
		timeout = 15 * time.Second // a machine that has vanished never replies
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "POST", "http://carts/carts/"+user+"/tea", nil)
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s %q, %v", resp.Status, body, err)
	}
	return strconv.Atoi(strings.TrimSpace(string(body)))
}

// checkAll waits until every key has been incremented, and so checked, after the call.
func (l *load) checkAll() {
	l.Helper()
	var before [workers]int64
	for i := range workers {
		before[i] = l.rounds[i].Load()
	}
	for i := range workers {
		l.await("a round of calls", func() bool { return l.rounds[i].Load() >= before[i]+2 })
	}
}

// finish checks every key once more, and reports the counts.
func (l *load) finish(failures string) {
	l.checkAll()
	l.stop()
	l.count("acknowledged-updates", int(l.acknowledged.Load()))
	l.count(failures, int(l.failed.Load()))
}
