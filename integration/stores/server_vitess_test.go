//go:build vitess && linux

package stores_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

const (
	keyspace = "app"
	cell     = "zone"

	lowShard, highShard = "-80", "80-"
)

// A vitess is a cluster on loopback that belongs to one test. It has one gateway, and one sharded keyspace.
// Each shard has a primary and a semi-synchronous replica, which two-phase commits require.
type vitess struct {
	endpoint // of the gateway

	t       testing.TB
	box     dbserver.Sandbox
	common  []string // the flags of every Vitess server
	control string   // the address of vtctld
	gateway *daemon
	shards  map[string][]*tablet // the primary is first
	tablets int
}

// A tablet is a MySQL server with its vttablet.
type tablet struct {
	alias            string
	mysqld, vttablet *daemon
	mysqlPort        int
	webPort, rpcPort int
}

// newVitess starts a cluster with two shards.
func newVitess(t testing.TB) *vitess {
	t.Helper()
	for _, program := range []string{"etcd", "vtctld", "vtctldclient", "vtgate", "vttablet"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("%s is missing: .ci/run vitess installs it for its own run", program)
		}
	}
	v := &vitess{
		port: proc.ReservePort(t), database: keyspace,
		t: t, box: newSandbox(t), shards: make(map[string][]*tablet),
	}
	v.startTopology()
	v.createTemplate()
	v.addShards(lowShard, highShard)
	v.gateway = v.newServer("vtgate", "--port", strconv.Itoa(proc.ReservePort(t)),
		"--cell", cell, "--cells-to-watch", cell, "--tablet-types-to-wait", "PRIMARY", "--tablet-refresh-interval", "5s",
		"--mysql-server-bind-address", "127.0.0.1", "--mysql-server-port", strconv.Itoa(v.port),
		"--mysql-auth-server-impl", "none")
	v.startGateway()
	return v
}

func (v *vitess) newServer(program string, flags ...string) *daemon {
	return newDaemon(v.t, v.box, program, slices.Concat(v.common, flags)...)
}

// startTopology starts etcd and vtctld, and creates the keyspace.
func (v *vitess) startTopology() {
	clientPort, controlPort := proc.ReservePort(v.t), proc.ReservePort(v.t)
	client, peer := "http://"+loopback(clientPort), "http://"+loopback(proc.ReservePort(v.t))
	etcd := newDaemon(v.t, v.box, "etcd", "--data-dir", "etcd",
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	must(v.t, etcd.spawn())
	must(v.t, etcd.await(listens(clientPort)))

	v.control = loopback(controlPort)
	v.common = []string{
		"--topo-implementation", "etcd2", "--topo-global-server-address", loopback(clientPort), "--topo-global-root", "/global",
		"--bind-address", "127.0.0.1", "--grpc-bind-address", "127.0.0.1",
	}
	vtctld := v.newServer("vtctld", "--port", strconv.Itoa(proc.ReservePort(v.t)),
		"--grpc-port", strconv.Itoa(controlPort), "--service-map", "grpc-vtctld")
	must(v.t, vtctld.spawn())
	must(v.t, vtctld.await(listens(controlPort)))
	must(v.t, v.ctl("AddCellInfo", "--root", "/"+cell, "--server-address", loopback(clientPort), cell))
	must(v.t, v.ctl("CreateKeyspace", "--durability-policy", "semi_sync", keyspace))
	v.applyVSchema(`{"sharded": true}`)
}

// listens returns a probe of a port.
func listens(port int) func(context.Context) error { return accepts("tcp", loopback(port)) }

// accepts returns a probe of an address.
func accepts(network, addr string) func(context.Context) error {
	return func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// createTemplate creates the data directory that each tablet copies, with the users that Vitess expects.
func (v *vitess) createTemplate() {
	// The application must not have the privilege to write to a read-only server.
	const users = `SET sql_log_bin = 0;
		CREATE USER vt_dba@localhost, vt_app@localhost, vt_allprivs@localhost, vt_filtered@localhost, vt_repl;
		GRANT ALL ON *.* TO vt_dba@localhost, vt_allprivs@localhost, vt_filtered@localhost WITH GRANT OPTION;
		GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP, INDEX, PROCESS, REPLICATION CLIENT ON *.* TO vt_app@localhost;
		GRANT REPLICATION SLAVE ON *.* TO vt_repl;
		`
	must(v.t, os.WriteFile(v.box.Path("users.sql"), []byte(users), 0o644))
	must(v.t, v.box.InitMySQL("template", "--init-file="+v.box.Path("users.sql")))
	must(v.t, os.Remove(v.box.Path("template/auto.cnf"))) // each copy needs its own server UUID
}

// addShards starts the tablets of new shards, and elects their primaries.
func (v *vitess) addShards(names ...string) {
	var tablets []*tablet
	for _, shard := range names {
		v.shards[shard] = []*tablet{v.newTablet(shard), v.newTablet(shard)}
		tablets = append(tablets, v.shards[shard]...)
	}
	v.startTablets(tablets...)
	for _, shard := range names {
		v.electPrimary(shard)
	}
}

func (v *vitess) newTablet(shard string) *tablet {
	v.tablets++
	alias := fmt.Sprint(cell, "-", v.tablets)
	tab := &tablet{alias: alias, mysqlPort: proc.ReservePort(v.t), webPort: proc.ReservePort(v.t), rpcPort: proc.ReservePort(v.t)}
	must(v.t, v.box.Run("cp", "-r", "template", alias))
	tab.mysqld = newDaemon(v.t, v.box, "mysqld", append(v.box.MySQLArgs(alias, strconv.Itoa(tab.mysqlPort)),
		"--mysqlx=0", fmt.Sprint("--server-id=", v.tablets), "--gtid-mode=ON", "--enforce-gtid-consistency",
		"--log-bin=bin", "--relay-log=relay", "--skip-replica-start", "--super-read-only", "--transaction-isolation=READ-COMMITTED",
		"--plugin-load=semisync_source.so;semisync_replica.so", "--rpl-semi-sync-source-timeout=1000000000")...)
	tab.vttablet = v.newServer("vttablet",
		"--port", strconv.Itoa(tab.webPort), "--grpc-port", strconv.Itoa(tab.rpcPort),
		"--tablet-path", alias, "--tablet-hostname", "127.0.0.1", "--db-socket", v.box.Path(alias+".sock"),
		"--init-keyspace", keyspace, "--init-shard="+shard, "--init-tablet-type", "replica",
		"--service-map", "grpc-queryservice,grpc-tabletmanager", "--health-check-interval", "1s",
		// The transactions of a killed gateway keep their locks and their connections until they expire.
		"--twopc-abandon-age", "10s", "--queryserver-config-transaction-cap", "200")
	return tab
}

func (v *vitess) startTablets(tablets ...*tablet) {
	for _, tab := range tablets {
		must(v.t, tab.mysqld.spawn())
	}
	for _, tab := range tablets {
		// The server opens its port first, and a tablet exits if the socket of a crashed server refuses it.
		must(v.t, tab.mysqld.await(accepts("unix", v.box.Path(tab.alias+".sock"))))
		must(v.t, tab.vttablet.spawn())
	}
	for _, tab := range tablets {
		must(v.t, tab.vttablet.await(listens(tab.rpcPort)))
	}
}

// electPrimary makes the first tablet of a shard its primary.
func (v *vitess) electPrimary(shard string) {
	primary := v.shards[shard][0]
	must(v.t, primary.vttablet.await(func(context.Context) error {
		return v.ctl("PlannedReparentShard", "--new-primary", primary.alias, keyspace+"/"+shard)
	}))
}

func (v *vitess) startGateway() {
	must(v.t, v.gateway.spawn())
	v.awaitShards()
}

// awaitShards waits until the gateway reaches every shard.
func (v *vitess) awaitShards() {
	for shard := range v.shards {
		must(v.t, v.gateway.await(v.shard(shard).probe))
	}
}

// shard returns the endpoint whose statements go to one shard.
func (v *vitess) shard(name string) endpoint {
	return endpoint{port: v.port, database: keyspace + ":" + name}
}

func (v *vitess) ctl(args ...string) error {
	return v.box.Run("vtctldclient", append([]string{"--server", v.control, "--action-timeout", "2m"}, args...)...)
}

// applyVSchema replaces the keyspace's VSchema. The gateway learns of it asynchronously.
func (v *vitess) applyVSchema(vschema string) {
	must(v.t, v.ctl("ApplyVSchema", "--vschema", vschema, keyspace))
}

// killGateway kills the gateway, and starts it again.
func (v *vitess) killGateway() {
	v.gateway.crash()
	v.startGateway()
}

// failOver makes the primary and the replica of a shard change places.
func (v *vitess) failOver(shard string) {
	slices.Reverse(v.shards[shard])
	v.electPrimary(shard)
	v.awaitShards()
}

// crashShard kills every process of a shard.
func (v *vitess) crashShard(shard string) {
	for _, tab := range v.shards[shard] {
		tab.vttablet.crash()
		tab.mysqld.crash()
	}
}

// restartShard recovers a shard as the manual says. A tablet that restarts as the primary stops looking for
// interrupted two-phase commits when its server becomes writable, so only a failover gets them resolved.
func (v *vitess) restartShard(shard string) {
	v.startTablets(v.shards[shard]...)
	v.electPrimary(shard)
	v.failOver(shard)
}

// split moves the rows of a shard to two shards that addShards has started. It then deletes the old
// shard and kills its processes.
func (v *vitess) split(shard, low, high string) {
	reshard := func(args ...string) error {
		return v.ctl(append([]string{"Reshard", "--workflow", "split", "--target-keyspace", keyspace}, args...)...)
	}
	must(v.t, reshard("create", "--source-shards="+shard, "--target-shards="+low+","+high))
	must(v.t, v.gateway.await(func(context.Context) error {
		return reshard("switchtraffic") // it refuses until the copy has caught up
	}))
	must(v.t, reshard("complete"))
	v.crashShard(shard)
	delete(v.shards, shard)
	v.awaitShards()
}

// requests returns the number of statements that the primary of a shard has received.
func (v *vitess) requests(shard string) int {
	resp, err := http.Get("http://" + loopback(v.shards[shard][0].webPort) + "/debug/vars")
	must(v.t, err)
	defer resp.Body.Close()
	var vars struct {
		Queries struct {
			TotalCount int
			Histograms map[string]struct{ Count int }
		}
	}
	must(v.t, json.NewDecoder(resp.Body).Decode(&vars))
	// The gateway reads the definitions of new tables in the background.
	return vars.Queries.TotalCount - vars.Queries.Histograms["GetSchema"].Count
}
