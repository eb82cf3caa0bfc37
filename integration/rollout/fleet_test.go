package rollout_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	_ "modernc.org/sqlite"
)

// patience limits each wait. It only ends a test that would otherwise hang.
const patience = 3 * time.Minute

// TestMain runs a host instead of the tests if the arguments are: host RELEASE ID SEED DIRECTORY.
func TestMain(m *testing.M) {
	if len(os.Args) != 6 || os.Args[1] != "host" {
		testenv.Main(m)
	}
	if err := runHost(releases[os.Args[2]], os.Args[3], os.Args[4], os.Args[5]); err != nil {
		log.Fatal(err)
	}
}

// runHost prints a line when it is ready, and drains when its standard input ends.
func runHost(r release, id, seed, dir string) error {
	starting, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	store, db, err := openStore(starting, dir)
	if err != nil {
		return err
	}
	defer db.Close()
	config := membership.Config{ID: id, Addr: "127.0.0.1:0", Dir: filepath.Join(dir, id), Join: []string{seed}, Insecure: true}
	node, err := membership.Start(context.Background(), config)
	if err != nil {
		return err
	}
	defer node.Close()
	host, err := r.kind(store).Start(starting, node)
	if err != nil {
		return err
	}
	fmt.Println(node.Addr())

	_, _ = io.Copy(io.Discard, os.Stdin)
	draining, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return host.Drain(draining)
}

func openStore(ctx context.Context, dir string) (*sqlitestore.Store, *sql.DB, error) {
	db, err := sql.Open("sqlite", filepath.Join(dir, "entities.db"))
	if err != nil {
		return nil, nil, err
	}
	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	return store, db, err
}

// A fleet is two host processes, and a member in this process that calls them.
type fleet struct {
	*testing.T
	dir, program string
	node         *membership.Cluster
	store        *sqlitestore.Store
	hosts        [2]process
}

// A process is a running host.
type process struct {
	cmd  *proc.Process
	addr string
}

// newFleet starts the original release. The argument program is the path of the command clusterluck.
func newFleet(t *testing.T, program string) *fleet {
	f := &fleet{T: t, dir: t.TempDir(), program: program}
	store, db, err := openStore(t.Context(), f.dir)
	f.must(err)
	t.Cleanup(func() { db.Close() })
	f.store = store
	f.node, err = membership.Start(t.Context(), membership.Config{ID: "driver", Addr: "127.0.0.1:0", Insecure: true})
	f.must(err)
	t.Cleanup(func() { f.node.Close() })
	f.deploy("original")
	return f
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) await(what string, done func() bool) {
	f.Helper()
	if !testenv.Eventually(patience, func() bool { return f.Failed() || done() }) || f.Failed() {
		f.Fatalf("gave up waiting until %s", what)
	}
}

func (f *fleet) deploy(release string) {
	for i := range f.hosts {
		f.restart(i, release)
	}
}

// restart replaces the i-th host with a process of the given release.
func (f *fleet) restart(i int, release string) {
	if old := f.hosts[i]; old.cmd != nil {
		f.must(old.cmd.Input.Close())
		f.must(old.cmd.Wait())
	}
	cmd := exec.CommandContext(f.Context(), os.Args[0], "host", release, fmt.Sprint("h", i), f.node.Addr(), f.dir)
	cmd.Stderr = f.Output()
	p := proc.New(f.T, cmd)
	f.hosts[i] = process{p, p.Line(f.T)}
	f.operate(i, "wait --settled", 0, "")
}

// operate repeats a command against the i-th host until it has the given exit code and output, because
// the members learn of a restart by gossip.
func (f *fleet) operate(i int, command string, code int, want string) {
	f.Helper()
	f.await(fmt.Sprintf("%s exits %d with %q", command, code, want), func() bool {
		cmd := exec.CommandContext(f.Context(), f.program, append(strings.Fields(command), "--insecure", "-H", f.hosts[i].addr)...)
		out, err := cmd.CombinedOutput()
		f.Logf("%s: %v\n%s", command, err, out)
		return cmd.ProcessState.ExitCode() == code && strings.Contains(string(out), want)
	})
}

// queued returns the number of stored messages to a method.
func (f *fleet) queued(method string) (n int) {
	rows, err := f.store.Pending(f.Context(), "sales", 100_000)
	f.must(err)
	for _, row := range rows {
		if row.Method == method {
			n++
		}
	}
	return n
}
