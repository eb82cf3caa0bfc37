package membership

import (
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
)

// callGap is the time between two calls by key of one node.
const callGap = 10 * time.Millisecond

// callsFor returns the length of the warm-up and of the sample. It exceeds the idle timeout of a link.
func (b *bench) callsFor() time.Duration {
	if b.env.Quick {
		return 250 * time.Millisecond
	}
	return 40 * time.Second
}

// callByKey measures a node of a cluster in which all nodes call random keys. One machine cannot hold the
// links of every pair, so only the calls from and to that node are made. It has a process of its own.
func (r *growing) callByKey(d time.Duration) error {
	subject, err := r.joinSubject()
	if err != nil {
		return err
	}
	before, err := subject.Do(nodehost.Order{Memory: true})
	if err != nil {
		return err
	}

	if _, err := r.exchangeCalls(subject, d); err != nil {
		return err
	}
	calls, err := r.exchangeCalls(subject, d)
	if err != nil {
		return err
	}
	after, err := subject.Do(nodehost.Order{Memory: true})
	if err != nil {
		return err
	}

	r.add("heap and stack of a node without calls", "MB", float64(before.Heap+before.Stack)/1e6, -1)
	r.add("heap and stack of a node under calls by key", "MB", float64(after.Heap+after.Stack)/1e6, -1)
	r.add("links of that node", "", float64(calls.Links), -1)
	r.add("its calls that need a handshake", "%", 100*float64(calls.Dialed)/float64(d/callGap), -1)
	r.add("its calls that fail", "", float64(calls.Failed), 0)
	return r.falsePositives("under calls by key", r.first)
}

// joinSubject adds a node in a new process, and makes it and the shared nodes serve calls.
func (r *growing) joinSubject() (shard, error) {
	p, err := nodehost.Start(r.system.Name)
	if err != nil {
		return shard{}, err
	}
	subject := shard{p, r.size, 1}
	r.lone = append(r.lone, p)
	if err := r.start(p, 1, r.size+1); err != nil {
		return subject, err
	}

	met, err := p.Do(nodehost.Order{Meet: 1, First: subject.first, Addr: r.seed})
	if err != nil {
		return subject, err
	}
	took, err := r.together(met.Begun)
	if err != nil {
		return subject, err
	}
	if took == 0 {
		return subject, r.lateError(r.here)
	}

	_, err = askEach(append(r.shards(), subject), func(s shard) (nodehost.Answer, error) {
		return s.Do(nodehost.Order{Serve: true})
	})
	return subject, err
}

// exchangeCalls makes the subject and the shared nodes call each other for d, at the same total rate in
// both directions. It returns the result of the subject's calls.
func (r *growing) exchangeCalls(subject shard, d time.Duration) (nodehost.Called, error) {
	answers, err := askEach(append([]shard{subject}, r.shards()...), func(s shard) (nodehost.Answer, error) {
		if s == subject {
			return s.Do(nodehost.Order{Call: r.first, Gap: callGap, Limit: d})
		}
		gap := callGap * time.Duration(r.first) / time.Duration(s.nodes)
		return s.Do(nodehost.Order{Call: 1, First: subject.first, Gap: gap, Limit: d})
	})
	return answers[0].Called, err
}
