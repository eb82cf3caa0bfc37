package inspect

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A storeCheck is the output of check if it can reach only the database.
type storeCheck struct {
	checkReply
	FromStore bool     `json:"from_store"`
	Running   []string `json:"running_replicas"` // the IDs of those that still write the database
}

// renewalWait is the time that service.Guest.Running takes if a replica has died.
const renewalWait = 7 * time.Second

// checkStore reports the replicas and the queues as the store has them. The result is always degraded,
// because the store cannot show that the replicas agree.
func checkStore(ctx context.Context, e *app.Env, db *database.DB, format cli.Format) error {
	// The wait for renewals does not depend on the database's speed, so it does not count toward --timeout.
	ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout+renewalWait)
	defer cancel()
	running, err := db.Guest.Running(ctx)
	if err != nil {
		return err
	}
	kinds, oldFormat, err := readStore(ctx, db)
	if err != nil {
		return err
	}
	r := storeCheck{FromStore: true, Running: append([]string{}, running...), checkReply: checkReply{Degraded: true, Nodes: []*report.Witness{}}}
	hosts := make(map[string]int) // the running replicas, by kind
	for _, replica := range db.Guest.Replicas() {
		w := report.NewWitness(replica.ID, replica.Addr)
		w.Error = "has died, or cannot write the database"
		if slices.Contains(running, replica.ID) {
			w.Error = "uses this database, but cannot be reached"
			for _, kind := range replica.Kinds {
				hosts[kind]++
			}
			r.UnreachableReplicas = append(r.UnreachableReplicas, w.ID+"@"+w.Addr)
		}
		r.Nodes = append(r.Nodes, w)
	}
	for i, k := range kinds {
		kinds[i].Replicas = hosts[k.Kind] // the store also counts those that have died
	}
	r.diagnoseStore(kinds, oldFormat)
	if err := format.Answer(e.Stdout, r, r.write); err != nil {
		return err
	}
	return cli.Errorf(cli.ExitDegraded, "no replica responded")
}

// addStore adds the facts that the database has, and that the members may lack.
func (r *checkReply) addStore(ctx context.Context, e *app.Env, db *database.DB) {
	ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout)
	defer cancel()
	kinds, oldFormat, err := readStore(ctx, db)
	if err != nil { // the members' reports are still worth printing
		r.StoreError = err.Error()
		r.Degraded = true
		return
	}
	r.diagnoseStore(kinds, oldFormat)
}

func readStore(ctx context.Context, db *database.DB) (kinds []entity.Stats, oldFormat bool, err error) {
	admin := entity.StoreAdmin{Store: db.Store}
	if kinds, err = admin.Stats(ctx); err != nil {
		return nil, false, err
	}
	oldFormat, err = admin.NeedsUpgrade(ctx)
	return kinds, oldFormat, err
}

// diagnoseStore replaces the diagnosis with one that includes the results of readStore.
func (r *checkReply) diagnoseStore(kinds []entity.Stats, oldFormat bool) {
	r.Diagnosis = r.census().WithStore(kinds).Diagnose(r.members)
	if oldFormat {
		r.AddOldFormat()
	}
}

func (r storeCheck) write(w io.Writer) error {
	lines := []string{fmt.Sprintf("the database shows %d of %s running", len(r.Running), cli.Count(len(r.Nodes), "registered replica"))}
	for _, n := range r.Nodes {
		lines = append(lines, fmt.Sprintf("replica %s %s", cli.Line(n.ID+"@"+n.Addr), n.Error))
	}
	lines = append(lines, r.Notes()...)
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}
