package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// databasePassword must appear in no output.
const databasePassword = "never-print-this"

// A desk runs commands that know only a database, on the in-memory network of its instances.
type desk struct {
	*testing.T
	network *transporttest.Network
	host    *transporttest.Host
	env     map[string]string
}

func newDesk(t *testing.T, url string) *desk {
	network := transporttest.New(1)
	t.Cleanup(func() { network.Close() })
	d := &desk{T: t, network: network, host: network.Host("desk")}
	d.env = map[string]string{"CLUSTERLUCK_DATABASE": url, "CLUSTERLUCK_CONFIG": d.file(`{"timeout": "1m"}`)}
	return d
}

func (d *desk) file(text string) string {
	path := filepath.Join(d.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		d.Fatal(err)
	}
	return path
}

// run runs one line as arguments, or several as a script, and returns all output.
func (d *desk) run(code int, lines string, says ...string) string {
	d.Helper()
	var out strings.Builder
	e := &app.Env{
		Stdin: strings.NewReader(lines), Stdout: &out, Stderr: &out, Now: time.Now, Network: d.host, Args: []string{},
		Getenv: func(name string) string { return d.env[name] },
	}
	if !strings.Contains(lines, "\n") {
		e.Args = strings.Fields(lines)
	}
	if got := execute(d.Context(), e); got != code {
		d.Errorf("%q exits %d, want %d:\n%s", lines, got, code, &out)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range says {
		if !strings.Contains(text, want) {
			d.Errorf("%q does not print %q:\n%s", lines, want, &out)
		}
	}
	if strings.Contains(text, databasePassword) {
		d.Errorf("%q prints the password:\n%s", lines, &out)
	}
	return text
}

// try runs a command whose exit code is not known in advance.
func (d *desk) try(line string) (output string, code int) {
	var out strings.Builder
	code = execute(d.Context(), &app.Env{
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Now: time.Now, Network: d.host, Args: strings.Fields(line),
		Getenv: func(name string) string { return d.env[name] },
	})
	return out.String(), code
}

func (d *desk) await(what string, done func() bool) {
	d.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); <-time.After(time.Second) {
		if time.Now().After(deadline) {
			d.Fatal("timed out waiting for ", what)
		}
	}
}

// A mailer is a kind whose messages are parked until it is repaired.
type mailer struct {
	repaired atomic.Bool
	sent     atomic.Int32
}

var postMail = entity.Method[string, int]{Kind: "mail", Name: "post"}

func (m *mailer) start(d *desk, host string, store entity.Store) *service.App {
	send := entity.Method[int, int]{Kind: "mail", Name: "send"}
	kind := entity.Kind[int]{Name: "mail", Store: store, MaxAttempts: 1, Handlers: []entity.Handler[int]{
		entity.Handle(postMail, func(_ context.Context, tx *entity.Tx[int], to string) (int, error) {
			*tx.State++
			send.Send(tx, to, 0)
			return 0, nil
		}),
		entity.Handle(send, func(context.Context, *entity.Tx[int], int) (int, error) {
			if !m.repaired.Load() {
				return 0, errors.New("mailbox full")
			}
			return int(m.sent.Add(1)), nil
		}),
	}}
	opened := service.NewStore(func(context.Context) (entity.Store, error) { return store, nil })
	replica, err := service.Start(d.Context(), opened, service.Config{
		Kinds: []service.Kind{service.Host(kind)},
		Node:  membership.Config{Addr: host + ":7022", Network: d.network.Host(host), Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() { replica.Close() })
	return replica
}

// operate goes through an incident: with both instances, with one, without a path to either, and after they
// have stopped.
func (d *desk) operate(store entity.Store) {
	var m mailer
	a, b := m.start(d, "a", store), m.start(d, "b", store)
	d.run(cli.ExitOK, "wait --nodes 2 --agree --timeout 1m\ncheck", "2 of 2 members responded")
	d.run(cli.ExitOK, "-H b:7022 status", b.Node().ID())
	d.run(cli.ExitUsage, "leave", "one particular replica")
	d.run(cli.ExitNotFound, "--database-table other members", "has no table other")

	d.network.Refuse("a")
	for _, to := range []string{"w", "x", "y", "z"} {
		d.run(cli.ExitOK, `entity call mail k post "`+to+`"`)
	}
	var listed string
	d.await("parked messages", func() bool {
		listed = d.run(cli.ExitOK, "entity queue mail -o ndjson")
		return strings.Count(listed, `"parked":true`) == 4
	})
	idOf := func(key string) string {
		return regexp.MustCompile(`"id":"([^"]+)","kind":"mail","key":"` + key).FindStringSubmatch(listed)[1]
	}

	d.network.Refuse("b")
	d.run(cli.ExitUnreachable, "members", "tried a:7022", "b:7022")
	d.run(cli.ExitUnreachable, "-H b:7022 entity queue mail")
	d.run(cli.ExitOK, "entity queue mail -o ndjson", "using the database directly", "mailbox full", listed)
	d.run(cli.ExitOK, "entity queue mail --delayed", "no delayed messages")
	d.run(cli.ExitNotFound, "entity pause mial")
	d.run(cli.ExitOK, "entity pause mail", "paused the messages")
	m.repaired.Store(true)
	d.run(cli.ExitOK, "entity retry mail "+idOf("w")+"\nentity drop mail "+idOf("x"), "is due now", "was dropped")
	d.run(cli.ExitNotFound, "entity drop mail "+idOf("x"))
	d.run(cli.ExitOK, "entity drop mail --to y", "dropped 1 message")
	testenv.Must(postMail.Call(d.Context(), a.Node(), "k", "v"))
	d.run(cli.ExitDegraded, "check", "2 of 2 registered replicas running", "1 parked message", "kind mail: delivery is paused")
	d.run(cli.ExitOK, "entity retry mail --all", "retried 1 row")
	if got := m.sent.Load(); got != 0 {
		d.Errorf("%d messages were delivered during the pause", got)
	}
	d.run(cli.ExitOK, "entity resume mail")
	d.await("an empty queue", func() bool { return strings.Contains(d.run(cli.ExitOK, "entity queue mail"), "no late alarms") })
	if got := m.sent.Load(); got != 3 {
		d.Errorf("%d messages were delivered, want the 3 that were not dropped", got)
	}

	a.Close()
	b.Close()
	d.run(cli.ExitOK, "entity pause mail", "none is registered")
	d.run(cli.ExitDegraded, "check -o ndjson", `"paused_kinds":["mail"]`, `"degraded":true`, `"from_store":true`)
	d.run(cli.ExitUnreachable, "check --restart a")
	m.start(d, "c", store)
	d.run(cli.ExitOK, "entity kinds", "delivery is paused")
	if record, _, err := store.Load(d.Context(), "$store", "replicas"); err != nil || strings.Contains(string(record), "guest") {
		d.Errorf("a command has left its key: %s, %v", record, err)
	}
}

func newSQLiteStore(t *testing.T, path string) entity.Store {
	db := testenv.Must(sql.Open("sqlite", path))
	t.Cleanup(func() { db.Close() })
	return testenv.Must(sqlitestore.New(t.Context(), db, sqlitestore.Config{}))
}

func TestOperatorNeedsOnlyTheSQLiteFile(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "100% a#b.db")
		newDesk(t, "sqlite:"+path).operate(newSQLiteStore(t, path))
	})
}

func TestCheckWaitsForRenewalsBeyondAShortTimeout(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "production.db")
		d := newDesk(t, path+".copy")
		new(mailer).start(d, "a", newSQLiteStore(t, path))

		// Nothing renews the registration in a copy, as if the instance had died.
		db := testenv.Must(sql.Open("sqlite", path))
		defer db.Close()
		testenv.Must(db.Exec("VACUUM INTO ?", path+".copy"))
		d.network.Refuse("a")
		d.run(cli.ExitDegraded, "check --timeout 3s", "0 of 1 registered replica running")
	})
}

func TestDatabaseSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "production.db")
	store := newSQLiteStore(t, path)
	d := newDesk(t, path)
	new(mailer).start(d, "a", store)

	d.env["CLUSTERLUCK_PORT"] = "1" // as in an instance's container
	d.run(cli.ExitOK, "members", "a:7022")
	d.run(cli.ExitRefused, "-H a:7022 -a "+cookie+" members")
	d.run(cli.ExitUsage, "cookie derive --role observer", "have no cookie")
	d.run(cli.ExitUsage, "--database x --insecure members", "mutually exclusive")
	d.run(cli.ExitUsage, "--database x serve", "service.Start")
	d.run(cli.ExitUsage, "--database-table a;b members", "invalid --database-table")
	d.run(cli.ExitNotFound, "--database sqlite:"+path+".missing members", "does not exist")
	d.run(cli.ExitNotFound, "--database "+d.file("")+" members", "has no table")
	d.run(cli.ExitNotFound, "--database-file "+path+".missing members")
	d.run(cli.ExitUsage, "--database-file "+d.file("a\nb")+" members", "want one URL")

	db := testenv.Must(sql.Open("sqlite", path+"?_pragma=busy_timeout(5000)"))
	defer db.Close()
	testenv.Must(db.Exec("VACUUM INTO ?", path+".copy"))
	d.run(cli.ExitUnreachable, "--database "+path+".copy members", "a:7022 (it does not use this database")
	d.run(cli.ExitRefused, "--database "+path+".copy -H a:7022 members", "does not use this database")

	delete(d.env, "CLUSTERLUCK_DATABASE")
	d.run(cli.ExitOK, "context add prod --database-file "+d.file("\ufeff# production\r\nsqlite:"+path+"\r\n"))
	d.run(cli.ExitOK, "--context prod members", "a:7022")
}

func TestDatabasePasswordStaysSecret(t *testing.T) {
	const url = "postgres://u:" + databasePassword + "@host:invalid/d"
	d := newDesk(t, url)
	d.run(cli.ExitUsage, "members", "invalid PostgreSQL URL")
	d.run(cli.ExitOK, "config show --origin", "(a URL) CLUSTERLUCK_DATABASE")
	d.run(cli.ExitOK, "status --help\nhelp members")
	for _, flag := range []string{" --database ", " --database-file "} {
		d.run(cli.ExitUsage, "members"+flag+url, "CLUSTERLUCK_DATABASE")
		d.run(cli.ExitUsage, "context add prod"+flag+url, "cannot store")
		d.run(cli.ExitOK, "config show -o json"+flag+url)
	}
	d.run(cli.ExitOK, "context ls --config "+d.file(`{"contexts": {"prod": {"database": "`+url+`"}}}`), "prod")
	for _, broken := range []string{url, `"` + url + `"`, `{"database": ` + url + `}`, `{"contexts": {"prod": "` + url + `"}}`} {
		d.run(cli.ExitUsage, "members --context prod --config "+d.file(broken))
	}
}

// Errors quote, escape, split and shorten their input.
func TestMisplacedDatabaseURLShowsNoPartOfItsPassword(t *testing.T) {
	simulate(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "shop.db")
		d := newDesk(t, path)
		new(mailer).start(d, "a", newSQLiteStore(t, path))
		check := func(line string) {
			if out, code := d.try(line); code == cli.ExitOK || strings.Contains(out, "~") {
				t.Errorf("%s exits %d: %s", line, code, out)
			}
		}
		for _, url := range []string{
			"postgres://app:~~~~@db:5432/shop",
			`postgres://app:~"~,~=~:~/~@~\~@db/shop`,
			"postgres://app:~~ ~~@db/shop", // the shell splits it
			"mysql://app:" + strings.Repeat("~1", 40) + "@db/shop",
			"app:~~~~@tcp(db:3306)/shop",
			"host=db password=~~~~",
		} {
			for _, line := range []string{
				"URL", "check URL", "help URL", "entity URL", "check -dURL", "check --timeout URL", "check -o URL",
				"check --config URL", "check --context URL", "check --cookie-file URL", "check --restart URL", "status -H URL",
				"entity queue URL", "entity import mail URL",
			} {
				check(strings.Replace(line, "URL", url, 1))
			}
			for _, name := range []string{"CLUSTERLUCK_HOSTNAME", "CLUSTERLUCK_PORT", "CLUSTERLUCK_CONTEXT", "CLUSTERLUCK_CONFIG"} {
				old := d.env[name]
				d.env[name] = url
				check("status")
				d.env[name] = old
			}
		}
		const url = "postgres://app:" + databasePassword + "@db/shop"
		d.run(cli.ExitUsage, "version\ncheck "+url, "postgres://app:xxxxx@db/shop")
		d.run(cli.ExitUsage, "check --config "+d.file(`{"timeout": "`+url+`"}`))
	})
}

func TestCommandNamesItsVariableIfOnlyTheProgramsIsSet(t *testing.T) {
	testenv.NewHome(t).Use(t)
	const advice = "CLUSTERLUCK_DATABASE"
	d := newDesk(t, "")
	if out := d.run(cli.ExitNotFound, "check"); strings.Contains(out, advice) {
		t.Errorf("without DATABASE_URL: %s", out)
	}
	d.env["DATABASE_URL"] = "postgres://app:" + databasePassword + "@db/shop"
	for _, line := range []string{"check", "entity queue mail", "wait --agree", "version\nmembers"} {
		d.run(cli.ExitNotFound, line, advice)
	}

	// A user who has once run serve has a cookie.
	path := testenv.Must(nodeconf.DefaultCookieFile())
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(cookie), 0o600)); err != nil {
		t.Fatal(err)
	}
	d.run(cli.ExitUnreachable, "check", advice)
	if out := d.run(cli.ExitUnreachable, "check --insecure"); strings.Contains(out, advice) {
		t.Errorf("with other credentials: %s", out)
	}
}
