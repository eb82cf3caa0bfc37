//go:build (postgres || mysql) && linux

package stores_test

import (
	"bytes"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A guideDatabase is a new database with an owner who is no superuser, and a role for the hosts.
type guideDatabase struct {
	owner    *sql.DB
	hostArgs []string
	create   func() // the store's tables, with their grants

	// These run the commands of docs/entities/back-up-and-restore.md in a directory.
	backUp, restore func(dir string)
}

// A paymentProvider charges once for each idempotency key.
type paymentProvider struct {
	open    atomic.Bool
	charges sync.Map // from the key to the customer
}

func (p *paymentProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !p.open.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	p.charges.Store(r.FormValue("key"), r.FormValue("customer"))
}

// checkBackupGuide takes both sorts of backup while payments are pending and renewals have yet to run. It lets all
// that work finish, and then again after each restore. Last, it erases a customer.
func checkBackupGuide(t *testing.T, newDatabase func(name string) guideDatabase) {
	const customers, address = 10, "ada@example.com"
	type customer struct {
		Address string
		Renew   time.Time
	}
	ctx, dir := t.Context(), t.TempDir()
	runIn(t, root, "go", "build", "-buildvcs=false", "-o", dir, "./integration/stores/testdata/billing", "./cmd/clusterluck")
	must(t, os.Rename(filepath.Join(dir, "billing"), filepath.Join(dir, "host")))
	provider := new(paymentProvider)
	mock := httptest.NewServer(provider)
	defer mock.Close()

	var f *fleet
	var admin entity.Admin
	start := func(db guideDatabase) {
		f = newFleet(t)
		admin = entity.Admin{Kernel: f.node.Kernel(), Node: "a"}
		for _, id := range []string{"b", "a"} {
			f.start(dir, id, append(db.hostArgs, "-provider", mock.URL)...)
		}
	}
	command := func(prefix string) {
		function := fmt.Sprintf("clusterluck() { ./clusterluck \"$@\" --insecure -H %s; }\n", f.addrs["a"])
		first, _, _ := strings.Cut(manualBlock(t, "sh", prefix), "\n")
		runScript(t, dir, function+first)
	}
	requests := make(map[string]customer)
	subscribe := func(key string, c customer) {
		requests[key] = c
		ids := 1
		if key == fmt.Sprint(customers-1) { // enough for their own table
			ids = 20
		}
		for id := range ids {
			_, err := entity.Method[customer, string]{Kind: "customer", Name: "subscribe"}.CallWithID(ctx, f.node, key, fmt.Sprint(id), c)
			must(t, err)
		}
	}
	awaitQueue := func(kind string, want int, parked bool) {
		f.await(fmt.Sprint(kind, " has ", want, " rows"), func() bool {
			rows, err := admin.Pending(ctx, kind, 100)
			return err == nil && len(rows) == want && !slices.ContainsFunc(rows, func(p entity.Pending) bool { return p.Parked != parked })
		})
	}
	finish := func(db guideDatabase) {
		must(t, admin.Resume(ctx, "customer"))
		paid := func(key string) int {
			n, _ := entity.View[int, int]{Kind: "customer", Name: "paid"}.Call(ctx, f.node, key, 0)
			return n
		}
		for i := range customers {
			f.await(fmt.Sprint("customer ", i, " has paid"), func() bool { return paid(fmt.Sprint(i)) > 0 })
		}
		awaitQueue("payment", 0, false)
		awaitQueue("customer", 2, true)
		charges := make(map[any]int)
		for _, customer := range provider.charges.Range {
			charges[customer]++
		}
		for i := range customers {
			key := fmt.Sprint(i)
			subscribe(key, requests[key]) // it would reset the state if its ID were lost
			if n := paid(key); n != 1 || charges[key] != 1 {
				t.Errorf("customer %s has paid %d times, and was charged %d times", key, n, charges[key])
			}
		}
		before := searchTables(t, db.owner, address)
		f.command(dir, "a", 0, "was erased", "entity", "erase", "customer", "ada")
		if after := searchTables(t, db.owner, address); len(before) < 6 || len(after) > 0 {
			t.Errorf("the address was in %q, and after the erasure is in %q", before, after)
		}
		f.killAll()
	}

	live := newDatabase("live")
	live.create()
	start(live)
	subscribe("ada", customer{address, time.Now()})
	for i := range customers / 2 {
		subscribe(fmt.Sprint(i), customer{Renew: time.Now()})
	}
	awaitQueue("payment", customers/2, false)
	awaitQueue("customer", 2, true)
	must(t, admin.Pause(ctx, "customer"))
	for i := customers / 2; i < customers; i++ { // some are overdue from the start
		subscribe(fmt.Sprint(i), customer{Renew: time.Now().Add(time.Duration(i%2) * time.Second)})
	}
	live.backUp(dir)
	command("clusterluck entity export --all")
	provider.open.Store(true)
	finish(live)

	restored := newDatabase("restored")
	restored.restore(dir)
	start(restored)
	finish(restored)

	imported := newDatabase("imported")
	imported.create()
	start(imported)
	command("clusterluck entity import --all")
	finish(imported)
}

// searchTables returns the table and the column of each value in the store that contains a marker.
func searchTables(t *testing.T, db *sql.DB, marker string) (found []string) {
	for _, suffix := range []string{"", "_queue", "_requests", "_docs"} {
		table := "clusterluck_entities" + suffix
		rows, err := db.Query("SELECT * FROM " + table)
		must(t, err)
		columns, err := rows.Columns()
		must(t, err)
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new([]byte)
		}
		for rows.Next() {
			must(t, rows.Scan(values...))
			for i, value := range values {
				if bytes.Contains(*value.(*[]byte), []byte(marker)) {
					found = append(found, table+"."+columns[i])
				}
			}
		}
		must(t, rows.Err())
	}
	return found
}

// root is the directory of the checkout.
const root = "../.."

func runIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOWORK=") // each tree has its own
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}
