//go:build browser

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each case is an hour of samples, one per minute, and lists all alerts that fire in it.
func TestPromtoolAlertRules(t *testing.T) {
	type series = map[string]string
	const (
		stopped   = `clusterluck_members{job="p",instance="a",status="stopped"}`
		server    = `clusterluck_server_lost_total{job="p",instance="a",server="s"}`
		dropped   = `clusterluck_casts_dropped_total{job="p",instance="a",reason="queue"}`
		lost      = `clusterluck_casts_lost_total{job="p",instance="a",reason="closed"}`
		discarded = `clusterluck_entities_discarded_total{job="p",instance="a",kind="cart"}`
		merged    = `clusterluck_entities_merged_total{job="p",instance="a",kind="cart"}`
		crashed   = `clusterluck_entity_crashes_total{job="p",instance="a",kind="cart"}`
		killed    = `clusterluck_entity_kills_total{job="p",instance="a",kind="cart"}`
		message   = `clusterluck_entity_oldest_message_seconds{job="p",instance="a",kind="cart"}`
		alarm     = `clusterluck_entity_oldest_alarm_seconds{job="p",instance="a",kind="cart"}`
		paused    = `clusterluck_entity_paused{job="p",instance="a",kind="cart"}`
		ready     = `clusterluck_ready{job="p",instance="a"}`
		failing   = `clusterluck_entity_store_failing{job="p",instance="a",kind="cart"}`
		errs      = `clusterluck_entity_store_errors_total{job="p",instance="a",kind="cart"}`
		expired   = `clusterluck_server_expired_total{job="p",instance="a",server="s"}`
		refused   = `clusterluck_entity_calls_refused_total{job="p",instance="a",kind="cart"}`
		members   = `clusterluck_pool_members{job="p",instance="a",pool="mail"}`
		empty     = `clusterluck_pool_failing{job="p",instance="a",pool="mail"}`
		panics    = `clusterluck_server_crashes_total{job="p",instance="a",server="s"}`
		settling  = `clusterluck_replicated_settling{job="p",instance="a",store="kv"}`
		noQuorum  = `clusterluck_replicated_no_quorum{job="p",instance="a",store="kv"}`
		served    = `clusterluck_replicated_requests_total{job="p",instance="a",store="kv",op="get",result="ok"}`
		unserved  = `clusterluck_replicated_requests_total{job="p",instance="a",store="kv",op="set",result="unavailable"}`
		moved     = `clusterluck_entities_moved_total{job="p",instance="a",kind="cart",direction="out"}`
	)
	for _, tt := range []struct {
		name       string
		input      series
		alert, job string // empty if none fires
	}{
		{"a member stays stopped", series{stopped: "0x5 1x54"}, "MemberStopped", "p"},
		{"a member restarts", series{stopped: "0x5 1x3 0x50"}, "", ""},
		{"a long rollout, whose pauses each node shows at another time", series{
			stopped: strings.Repeat("1 1 1 0 ", 15), `clusterluck_members{job="p",instance="b",status="stopped"}`: strings.Repeat("1 0 1 1 ", 15),
		}, "", ""},
		{"a node starts and another ends during a rollout", series{
			stopped: "_x20 1x3 0x35", `clusterluck_members{job="p",instance="b",status="stopped"}`: "0x20 1x3 stale",
		}, "", ""},
		{"a member stays stopped while another restarts", series{stopped: "0x5 1x5 stale _x2 1x45"}, "MemberStopped", "p"},
		{"one of two clusters has a member down", series{
			`clusterluck_members{job="p",instance="a",status="down"}`: "0x60", `clusterluck_members{job="q",instance="b",status="down"}`: "1x60",
		}, "MemberDown", "q"},
		{"one of two clusters disagrees", series{
			`clusterluck_views_agree{job="p",instance="a"}`: "1x60", `clusterluck_views_agree{job="q",instance="b"}`: "0x60",
		}, "ViewsDiffer", "q"},
		{"a node stays unready", series{ready: "1x5 0x54"}, "NotReady", "p"},
		{"a node drains and starts again", series{ready: "1x5 0x1 stale 0x1 1x49"}, "", ""},
		{"a link stays relayed", series{`clusterluck_connections_relayed{job="p",instance="a"}`: "0x5 1x54"}, "LinkRelayed", "p"},
		{"a link is relayed briefly", series{`clusterluck_connections_relayed{job="p",instance="a"}`: "0x5 1x2 0x51"}, "", ""},
		{"no relay helps", series{`clusterluck_members_unreachable{job="p",instance="a"}`: "0x5 1x54"}, "MemberUnreachable", "p"},
		{"requests fail on an empty pool", series{members: "1x20 0x39", empty: "0x20 1x39"}, "PoolEmpty", "p"},
		{"one request fails on a pool that never had a member", series{empty: "_x20 1 0x38"}, "PoolEmpty", "p"},
		{"the only member of a pool restarts while requests wait", series{members: "1x20 0 1x38", empty: "0x60"}, "", ""},
		{"a pool is retired", series{members: "3x20 2 1 0x37", empty: "0x60"}, "", ""},
		{"a server stays dead", series{`clusterluck_server_dead{job="p",instance="a",server="s"}`: "1x60"}, "ServerDead", "p"},
		{"a server stays overloaded", series{`clusterluck_server_overloaded{job="p",instance="a",server="s"}`: "_x20 1x39"}, "ServerOverloaded", "p"},
		{"a server has a short peak", series{`clusterluck_server_overloaded{job="p",instance="a",server="s"}`: "_x20 1 stale"}, "", ""},
		{"a server crashes", series{panics: "0x20 1x39"}, "ServerCrashed", "p"},
		{"a new server crashes", series{panics: "_x20 1x39"}, "ServerCrashed", "p"},
		{"a server loses a burst", series{server: "0x20 40x39"}, "MessagesLost", "p"},
		{"a new server loses a burst", series{server: "_x20 40x39"}, "MessagesLost", "p"},
		{"a node restarts and loses nothing", series{server: "0x20 _x3 0x36"}, "", ""},
		{"an entity refuses a burst", series{
			ready: "1x60", `clusterluck_server_lost_total{job="p",instance="a",server="$cart"}`: "_x20 40x39", refused: "0x20 40x39",
		}, "", ""},
		{"an entity keeps refusing calls", series{refused: "0+40x60"}, "EntityCallsRefused", "p"},
		{"casts are dropped steadily", series{dropped: "0+5x60"}, "CastsDropped", "p"},
		{"the first drop creates the series", series{dropped: "_x20 7x39"}, "CastsDropped", "p"},
		{"the first loss creates the series", series{lost: "_x20 7x39"}, "CastsLost", "p"},
		{"entity states are discarded", series{discarded: "0x20 3x39", merged: "0x60"}, "EntitiesDiscarded", "p"},
		{"a new host discards states", series{discarded: "_x20 3x39"}, "EntitiesDiscarded", "p"},
		{"duplicate entities are merged", series{discarded: "0x60", merged: "0x20 3x39"}, "EntitiesMerged", "p"},
		{"a new host merges states", series{merged: "_x20 3x39"}, "EntitiesMerged", "p"},
		{"entities move and nothing is lost", series{moved: "0+50x60", discarded: "0x60", merged: "0x60"}, "", ""},
		{"a handler panics", series{crashed: "0x20 1x39", killed: "0x60"}, "EntitiesCrashed", "p"},
		{"a handler of a new host panics", series{crashed: "_x20 1x39"}, "EntitiesCrashed", "p"},
		{"a hung handler is killed", series{crashed: "0x60", killed: "0x20 1x39"}, "EntitiesKilled", "p"},
		{"a handler of a new host is killed", series{killed: "_x20 1x39"}, "EntitiesKilled", "p"},
		{"a message is never delivered", series{message: "0x20 0+60x39", alarm: "0x60"}, "EntityMessagesStuck", "p"},
		{"the only host is drained", series{`clusterluck_entity_draining{job="p",instance="a",kind="cart"}`: "0x20 1x39"}, "EntityKindDrained", "p"},
		{"one of two hosts is drained", series{
			`clusterluck_entity_draining{job="p",instance="a",kind="cart"}`: "1x60", `clusterluck_entity_draining{job="p",instance="b",kind="cart"}`: "0x60",
		}, "", ""},
		{"an alarm never runs", series{message: "0x60", alarm: "0x20 0+60x39"}, "EntityAlarmsLate", "p"},
		{"a message is parked", series{`clusterluck_entity_parked{job="p",instance="a",kind="cart"}`: "0x20 1x39"}, "EntityWorkParked", "p"},
		{"a pause is forgotten", series{paused: "0x10 1x49", message: "0x10 0+60x49", alarm: "0x10 0+60x49"}, "EntityKindPaused", "p"},
		{"a kind is paused for a quarter of an hour", series{paused: "0x20 1x15 0x23", message: "0x20 0+60x15 0x23"}, "", ""},
		{"a backlog clears after a failover", series{message: "2x20 60 120 180 2x36", alarm: "0x20 30 90 0x37"}, "", ""},
		{"the store is down", series{failing: "0x20 1x20 0x18", errs: "0x20 60+60x20 1260x18"}, "EntityStoreFailing", "p"},
		{"the store restarts", series{failing: "0x20 1 0x38", errs: "0x20 90x39"}, "", ""},
		{"some writes keep failing", series{failing: "0x60", errs: "0x20 0+3x39"}, "EntityStoreErrors", "p"},
		{"the store's clock is behind", series{`clusterluck_entity_store_clock_offset_seconds{job="p",instance="a",kind="cart"}`: "0x20 -45x39"}, "EntityStoreClockDiffers", "p"},
		{"a state is unreadable", series{`clusterluck_entity_bad_states_total{job="p",instance="a",kind="cart"}`: "0x20 1x39"}, "EntityStatesUnreadable", "p"},
		{"replicated keys lack a quorum", series{noQuorum: "0x20 1x5 0x33"}, "ReplicatedStoreStuck", "p"},
		{"a node has repaired some damage", series{`clusterluck_replicated_damaged{job="p",instance="a",store="kv"}`: "0x20 1x39"}, "ReplicatedStorageBad", "p"},
		{"a node's disk is full", series{`clusterluck_replicated_storage_failing{job="p",instance="a",store="kv"}`: "0x20 1x39"}, "ReplicatedStorageBad", "p"},
		{"a quorum returns with a restart", series{noQuorum: "0x20 1 0x38"}, "", ""},
		{"a store's handoff waits", series{settling: "0x10 1x49"}, "ReplicatedStoreStuck", "p"},
		{"a new node copies its keys", series{settling: "_x20 1x15 0x23"}, "", ""},
		{"a store keeps failing some requests", series{served: "0+600x60", unserved: "0x20 0+30x39"}, "ReplicatedRequestsFailing", "p"},
		{"a crash fails the requests in flight", series{served: "0+600x60", unserved: "0x20 200x39"}, "", ""},
		{"a store fails one request in a thousand", series{served: "0+1000x60", unserved: "0+1x60"}, "", ""},
		{"a few calls are canceled", series{server: "0x60", expired: "0+2x60"}, "", ""},
		{"a server cannot keep up", series{server: "0x60", expired: "0+600x60"}, "CallsExpiring", "p"},
		{"the default job was never scraped", series{`up{job="clusterluck",instance="a"}`: "0x60"}, "Unseen", "clusterluck"},
		{"a job of another name stops answering", series{
			`up{job="p",instance="a"}`: "1x5 0x54", `clusterluck_views_agree{job="p",instance="a"}`: "1x5",
		}, "Unseen", "p"},
		{"an unrelated job stops answering", series{`up{job="postgres",instance="a"}`: "1x5 0x54"}, "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			checkAlerts(t, tt.input, `count_over_time(ALERTS{alertstate="firing"}[1h])`, tt.alert, tt.job)
		})
	}
	t.Run("old losses resolve, also across a gap in the scrapes", func(t *testing.T) {
		old := "0 9x29 _x20 9x9"
		checkAlerts(t, series{ready: "1x30 _x20 1x9", server: old, dropped: old, lost: old, discarded: old, merged: old, crashed: old, killed: old, panics: old}, `count_over_time(ALERTS[40m])`, "", "")
	})
	for name, alert := range map[string]string{
		server: "MessagesLost", dropped: "CastsDropped", lost: "CastsLost", discarded: "EntitiesDiscarded",
		merged: "EntitiesMerged", crashed: "EntitiesCrashed", killed: "EntitiesKilled", panics: "ServerCrashed",
	} {
		// The series ends with a restart, and returns 30 minutes later with a new loss.
		for when, input := range map[string]series{
			"more, after a gap in the scrapes":  {name: "3x20 stale _x30 1000x8"},
			"fewer, after a gap in the scrapes": {name: "3x20 stale _x30 2x8"},
			"as many":                           {name: "3x20 stale _x30 3x8", ready: "1x60"},
		} {
			t.Run(alert+" after a restart: "+when, func(t *testing.T) {
				checkAlerts(t, input, `count_over_time(ALERTS{alertstate="firing"}[10m])`, alert, "p")
			})
		}
	}
}

// checkAlerts checks that after an hour of input, query returns only the given alert.
func checkAlerts(t *testing.T, input map[string]string, query, alert, job string) {
	t.Helper()
	type object = map[string]any
	rules, err := filepath.Abs(deploy + "alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var series, want []object
	for name, values := range input {
		series = append(series, object{"series": name, "values": values})
	}
	if alert != "" {
		want = append(want, object{"labels": `{alertname="Clusterluck` + alert + `",job="` + job + `"}`, "value": 1})
	}
	data, err := json.Marshal(object{"rule_files": []string{rules}, "tests": []object{{ // JSON is YAML
		"interval": "1m", "input_series": series,
		"promql_expr_test": []object{{"expr": "group by (alertname, job) (" + query + ")", "eval_time": "60m", "exp_samples": want}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
