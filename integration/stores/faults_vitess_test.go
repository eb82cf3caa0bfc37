//go:build vitess && linux

package stores_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/wire"
	"github.com/go-sql-driver/mysql"
)

func TestVitessConformance(t *testing.T) {
	v := newVitess(t)
	db, tables := v.open(t, interpolate), 0
	storetest.Conformance(t, func(t *testing.T) entity.Store {
		tables++
		table := fmt.Sprint("t", tables)
		var store *mysqlstore.Store
		eventually(t, time.Minute, func() (err error) {
			// The gateway can lose an update while it rebuilds its VSchema for the previous test's tables.
			v.applyVSchema(mysqlstore.VSchema(table))
			store, err = mysqlstore.New(t.Context(), db, mysqlstore.Config{Table: table})
			return err
		})
		return store
	})
}

func TestVitessFaultConformance(t *testing.T) {
	v := newVitess(t)
	v.applyVSchema(mysqlstore.VSchema(""))
	storetest.FaultConformance(t, func(t *testing.T) entity.TxStore { return awaitMySQLStore(t, v.open(t, interpolate), "") }, v.killGateway)
}

func TestVitessRefusesGapLocks(t *testing.T) {
	v := newVitess(t)
	v.applyVSchema(mysqlstore.VSchema(""))
	awaitMySQLStore(t, v.open(t), "")
	server := endpoint{}.open(t, func(c *mysql.Config) {
		c.User, c.Net, c.Addr = "vt_dba", "unix", v.box.Path(v.shards[highShard][0].alias+".sock")
	})
	execute(t, server, `SET GLOBAL transaction_isolation = 'REPEATABLE-READ'`)
	_, err := mysqlstore.New(t.Context(), v.open(t), mysqlstore.Config{})
	wantError(t, err, "shard app/80-: transaction_isolation is REPEATABLE-READ")
}

// The tablets count the statements that they receive, including reads of the clock and the steps of a commit.
func TestVitessCommitTouchesOneShard(t *testing.T) {
	v := newVitess(t)
	v.applyVSchema(mysqlstore.VSchema(""))
	store := awaitMySQLStore(t, v.open(t), "") // the driver prepares statements, which can involve the first shard
	must(t, store.EnableDocuments(t.Context()))

	for own, other := range map[string]string{lowShard: highShard, highShard: lowShard} {
		keys, receivers := keysOn(own, "key", 16), keysOn(other, "receiver", 16)
		versions := make([]uint64, len(keys))
		message := func(key string) entity.Message {
			return entity.Message{ID: fmt.Sprintf("%032x", key), Kind: kindName, Key: key, Method: "method"}
		}
		for _, step := range []struct {
			name   string
			adjust func(c *entity.Commit, i int)
			spans  bool
		}{
			{name: "creation", adjust: func(*entity.Commit, int) {}},
			{name: "update", adjust: func(*entity.Commit, int) {}},
			{name: "alarm", adjust: func(c *entity.Commit, _ int) { c.SetAlarm, c.Alarm = true, time.Now() }},
			{name: "document", adjust: func(c *entity.Commit, _ int) { c.SetDocument, c.Document = true, []byte(`{}`) }},
			{name: "message to itself", adjust: func(c *entity.Commit, _ int) { c.Send = append(c.Send, message(c.Key)) }},
			{name: "consumption", adjust: func(c *entity.Commit, _ int) { c.Consume = append(c.Consume, message(c.Key).ID) }},
			{name: "deletion", adjust: func(c *entity.Commit, _ int) { c.State, c.SetAlarm, c.SetDocument = nil, true, true }},
			{name: "message to the other shard", spans: true, adjust: func(c *entity.Commit, i int) { c.Send = append(c.Send, message(receivers[i])) }},
		} {
			errs := make([]error, len(keys))
			write := func(i int) {
				c := entity.Commit{Kind: kindName, Key: keys[i], Old: versions[i], State: []byte(step.name)}
				step.adjust(&c, i)
				versions[i], errs[i] = store.Commit(t.Context(), c)
			}
			ownBefore, otherBefore := v.requests(own), v.requests(other)
			write(0) // alone, and the others in batches
			var writers sync.WaitGroup
			for i := 1; i < len(keys); i++ {
				writers.Go(func() { write(i) })
			}
			writers.Wait()
			must(t, errors.Join(errs...))
			here, there := v.requests(own)-ownBefore, v.requests(other)-otherBefore
			t.Logf("%s on shard %s: %d statements there, and %d on the other", step.name, own, here, there)
			if here == 0 || (there > 0) != step.spans {
				t.Errorf("%s has touched the wrong shards", step.name)
			}
		}
	}
}

// shardOf returns the shard of a key of the workload's kind, from the documented row ID.
func shardOf(key string) string {
	name := binary.BigEndian.AppendUint64(nil, uint64(len(kindName)))
	if id := sha256.Sum256(append(name, kindName+key...)); id[0] < 0x80 {
		return lowShard
	}
	return highShard
}

// keysOn returns n keys of a shard.
func keysOn(shard, prefix string, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint(prefix, i); shardOf(key) == shard {
			keys = append(keys, key)
		}
	}
	return keys
}

// runOnVitess runs the workload with three host processes through faults of a cluster.
func runOnVitess(t *testing.T, v *vitess, faults func(*processRun)) {
	// The application's table is sharded too, so half of its transactions span shards.
	var vschema struct {
		Sharded  bool           `json:"sharded"`
		Vindexes map[string]any `json:"vindexes"`
		Tables   map[string]any `json:"tables"`
	}
	must(t, json.Unmarshal([]byte(mysqlstore.VSchema("")), &vschema))
	vschema.Vindexes["hash"] = json.RawMessage(`{"type": "xxhash"}`)
	vschema.Tables["orders"] = json.RawMessage(`{"column_vindexes": [{"column": "id", "name": "hash"}]}`)
	text, err := json.Marshal(vschema)
	must(t, err)
	v.applyVSchema(string(text))

	p, db := newProcessRun(t, v.endpoint), v.open(t)
	p.run(func() {
		faults(p)
		// Until then, a message may be committed but not yet in the queue.
		eventually(t, 3*time.Minute, func() error { return checkResolved(db) })
	})
}

// checkResolved returns an error while an interrupted two-phase commit may still take effect. One that is
// rolled back cannot, and Vitess keeps its record permanently if a split has retired one of its shards.
func checkResolved(db *sql.DB) error {
	rows, err := db.Query(`SHOW UNRESOLVED TRANSACTIONS`)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var id, state, began, participants string
		if err := rows.Scan(&id, &state, &began, &participants); err != nil {
			return err
		}
		if state != "ROLLBACK" {
			return fmt.Errorf("the two-phase commit %s of %s with %s is unresolved, in the state %s", id, began, participants, state)
		}
	}
	return rows.Err()
}

func TestVitessProcessesAreLinearizable(t *testing.T) {
	v := newVitess(t)
	runOnVitess(t, v, func(p *processRun) {
		p.loseReplies(10)
		for _, shard := range []string{lowShard, highShard} {
			t.Log("failover of shard", shard)
			v.failOver(shard)
			p.w.counts.add("failovers", 1)
			p.progress()
		}
		for kill := range testenv.Size(3, 30, 30) {
			t.Log("kill", kill+1, "of the gateway")
			v.killGateway()
			p.w.counts.add("gateway-kills", 1)
			p.progress()
		}
		t.Log("split of shard", highShard)
		v.addShards("80-c0", "c0-")
		v.split(highShard, "80-c0", "c0-")
		p.w.counts.add("splits", 1)
		// The load goes on until the hosts have read the new list of shards.
		for start := time.Now(); time.Since(start) < 15*time.Second; {
			p.progress()
		}
	})
}

// Each shard is down in turn, because one of them also holds the hosts' own records.
func TestVitessShardOutage(t *testing.T) {
	v := newVitess(t)
	runOnVitess(t, v, func(p *processRun) {
		r := rand.New(rand.NewPCG(p.w.seed, 0))
		for down, live := range map[string]string{lowShard: highShard, highShard: lowShard} {
			v.crashShard(down)
			began := time.Now()
			eventually(t, 2*time.Minute, func() error { return p.transferWithin(live, r) })
			t.Logf("with shard %s down, the first transfers on the other were complete after %v", down, time.Since(began).Round(time.Second))

			// From now on no call may fail, for longer than a host waits before it gives up its keys.
			for start := time.Now(); time.Since(start) < 40*time.Second; {
				must(t, p.transferWithin(live, r))
			}
			if p.w.callMethod(t.Context(), p.node, keysOn(down, "list", 1)[0], opAppend) == answered {
				t.Errorf("a call has succeeded on shard %s, which is down", down)
			}
			v.restartShard(down)
			p.w.counts.add("shard-outages", 1)
			p.progress()
		}
	})
}

// transferWithin makes transfers between the accounts of one shard, each through two messages and an alarm
// on that shard, and waits for their credits.
func (p *processRun) transferWithin(shard string, r *rand.Rand) error {
	ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
	defer cancel()
	accounts := keysOn(shard, "local", 20) // enough to involve every host
	var sent []transfer
	for len(sent) < len(accounts) {
		_, t := p.w.newTransfer(r)
		if shardOf(fmt.Sprint("hold", t.ID)) != shard {
			p.w.ledger.settle(t.ID, noEffect)
			continue
		}
		t.Amount, t.To, t.Delay = 1, accounts[r.IntN(len(accounts))], time.Second
		_, err := debit.Call(ctx, p.node, accounts[len(sent)], t)
		o, _ := methodOutcome(err)
		p.w.ledger.settle(t.ID, o)
		if err != nil {
			return err
		}
		sent = append(sent, t)
	}
	credited := func(t transfer) bool {
		var a account
		state, _, err := p.w.store.Load(ctx, kindName, t.To)
		return err == nil && wire.Unmarshal(state, &a) == nil && slices.Contains(a.Credits, t.ID)
	}
	for _, t := range sent {
		for !credited(t) {
			if !pause(ctx, 100*time.Millisecond) {
				return fmt.Errorf("transfer %d within shard %s has not arrived", t.ID, shard)
			}
		}
	}
	p.w.counts.add("transfers-during-outages", len(sent))
	return nil
}
