package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// The state of the kind "user" in two releases.
type (
	earlierUser struct{ Visits int }
	laterUser   struct {
		Visits int
		Mail   *bool
		Seen   time.Time
		Photo  []byte
	}
)

var touchUser = entity.Method[int, int]{Kind: "user", Name: "touch"}

// hostUsers starts a standalone host of users with the state S.
func hostUsers[S any](t *testing.T, store entity.Store) *membership.Cluster {
	n := node(t, "a")
	users := entity.Kind[S]{Name: "user", Store: store, Handlers: []entity.Handler[S]{
		entity.Handle(touchUser, func(context.Context, *entity.Tx[S], int) (int, error) { return 0, nil }),
	}}
	if _, err := users.Start(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return n
}

// editedUsers returns the path of an export in which one text was replaced.
func editedUsers(t *testing.T, n *membership.Cluster, from, to string) string {
	t.Helper()
	return saveFile(t, strings.Replace(exportUsers(t, n, from), from, to, 1))
}

func exportUsers(t *testing.T, n *membership.Cluster, says ...string) string {
	t.Helper()
	return wantSays(t, cli.ExitOK, append(to(n), "entity", "export", "user", "--pending=false"), says...)
}

const (
	setAda         = "entity set user ada --file "
	overwriteUsers = "entity import user --overwrite "
)

func TestNullDoesNotResetAField(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := hostUsers[laterUser](t, nil)
		for _, photo := range []string{`null`, `"AQ=="`} { // only the second has a "state_cbor"
			for write, refusal := range map[string]int{setAda: cli.ExitUsage, overwriteUsers: cli.ExitFailed} {
				script(t, n, cli.ExitOK, setAda+saveFile(t, `{"Visits":7,"Mail":null,"Seen":null,"Photo":`+photo+`}`))
				script(t, n, refusal, write+editedUsers(t, n, `"Visits":7`, `"Visits":null`), "Visits: got null")
				exportUsers(t, n, `"Visits":7`)
			}
		}

		// A null that an earlier type has stored is not an edit.
		optional := hostUsers[struct{ Visits *int }](t, nil)
		script(t, optional, cli.ExitOK, setAda+saveFile(t, `{"Visits":null}`))
		script(t, n, cli.ExitOK, overwriteUsers+saveFile(t, exportUsers(t, optional)))
	})
}

func TestEditedLineIsReadByItsType(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := hostUsers[laterUser](t, nil)
		script(t, n, cli.ExitOK, setAda+saveFile(t, `{"Photo":null}`))
		script(t, n, cli.ExitOK, overwriteUsers+editedUsers(t, n, `null`, `"AQ=="`))
		exportUsers(t, n, `"Photo":"AQ=="`, "state_cbor")
	})
}

func TestEditTellsARollbackWhichFieldsAreSet(t *testing.T) {
	simulate(t, func(t *testing.T) {
		later, earlier := hostUsers[laterUser](t, nil), hostUsers[earlierUser](t, nil)
		for write, refusal := range map[string]int{setAda: cli.ExitUsage, overwriteUsers: cli.ExitFailed} {
			script(t, later, cli.ExitOK, setAda+saveFile(t, `{"Visits":7,"Mail":null}`))
			script(t, later, cli.ExitOK, write+editedUsers(t, later, `"Mail":null`, `"Mail":false`))
			script(t, earlier, refusal, write+saveFile(t, exportUsers(t, later)), "no field")
			script(t, earlier, refusal, write+editedUsers(t, later, `"Visits":7`, `"Visits":8`), "no field")

			cleared := editedUsers(t, later, `"Mail":false`, `"Mail":null`)
			script(t, earlier, cli.ExitOK, write+cleared)
			script(t, later, cli.ExitOK, write+cleared)
			script(t, earlier, cli.ExitOK, write+saveFile(t, exportUsers(t, later)))
		}
	})
}

func TestImportPausesANamedKindOnlyIfItIsEmpty(t *testing.T) {
	simulate(t, func(t *testing.T) {
		store := storetest.NewMemory()
		n := hostUsers[earlierUser](t, store)
		file := saveFile(t, `{"kind":"user","key":"ada","state":{}}`)
		var last uint64
		for i, step := range []struct {
			target string
			pauses bool
		}{{"user", true}, {"user", false}, {"--all", true}} {
			script(t, n, cli.ExitOK, "entity import "+step.target+" "+file)
			pause, err := store.Fetch(t.Context(), "$store", "paused/user")
			if paused := pause.Version > last; err != nil || paused != step.pauses {
				t.Errorf("import %d has paused the kind: got %t, %v, want %t", i+1, paused, err, step.pauses)
			}
			last = pause.Version
		}
	})
}

func TestDelayedMessagesAreListedAndWarnedOf(t *testing.T) {
	simulate(t, func(t *testing.T) {
		store := storetest.NewMemory()
		n := hostUsers[earlierUser](t, store)
		if err := touchUser.EnqueueAt(t.Context(), store, "ada", 1, time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		exportUsers(t, n, "has delayed messages")
		table := wantSays(t, cli.ExitOK, append(to(n), "entity", "queue", "user", "--delayed"), "ada", "touch")
		_, row, _ := strings.Cut(table, "\n")
		id, _, _ := strings.Cut(row, " ")
		script(t, n, cli.ExitOK, "entity drop user "+id+"\nentity queue user --delayed", "no delayed messages")
		script(t, hostUsers[earlierUser](t, nil), cli.ExitOK, "entity queue user --delayed", "no delayed messages")
	})
}

func TestExportWarnsOfPendingMessages(t *testing.T) {
	simulate(t, func(t *testing.T) {
		store := storetest.NewMemory()
		n := hostBilling(t, node(t, "a"), store)
		script(t, n, cli.ExitOK, "entity pause customer")
		if err := (entity.Method[int, int]{Kind: "customer", Name: "greet"}).Enqueue(t.Context(), store, "ada", 1); err != nil {
			t.Fatal(err)
		}
		script(t, n, cli.ExitOK, "entity export customer --pending=false", "has pending messages")

		var overdue strings.Builder
		for i := range 100 {
			fmt.Fprintf(&overdue, `{"key":"%d","state":1}`+"\n", i)
		}
		script(t, n, cli.ExitOK, "entity import customer "+saveFile(t, overdue.String())+"\nentity export customer --pending=false", "pending messages")
	})
}

func TestExportOfAllKindsNeedsTheirHosts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := formRing(t, "a", "b")
		hostBilling(t, nodes[1], storetest.NewMemory())
		hostCounters(t, nodes[0])
		for updated := nodes[0].Updated(); !nodes[0].Members()[1].Hosts("revenue"); updated = nodes[0].Updated() {
			<-updated
		}
		script(t, nodes[0], cli.ExitOK, "entity export --all", "have a host: counter customer revenue")
		kill(t, nodes[1], nodes[0])
		script(t, nodes[0], cli.ExitDegraded, "entity export --all", "host b does not respond")
	})
}
