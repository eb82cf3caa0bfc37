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
	kinds, err := entity.StoreAdmin{Store: db.Store}.Stats(ctx)
	if err != nil {
		return err
	}
	census := report.Census{{Kinds: kinds}}
	r := storeCheck{FromStore: true, Running: append([]string{}, running...), checkReply: checkReply{
		Degraded: true, Nodes: []*report.Witness{}, Diagnosis: census.Diagnose(nil),
	}}
	var hosted []string
	for _, replica := range db.Guest.Replicas() {
		w := report.NewWitness(replica.ID, replica.Addr)
		w.Error = "has died, or cannot write the database"
		if slices.Contains(running, replica.ID) {
			w.Error = "uses this database, but cannot be reached"
			hosted = append(hosted, replica.Kinds...)
			r.UnreachableReplicas = append(r.UnreachableReplicas, w.ID+"@"+w.Addr)
		}
		r.Nodes = append(r.Nodes, w)
	}
	for _, k := range kinds {
		if k.Messages+k.LateAlarms > 0 && !slices.Contains(hosted, k.Kind) {
			r.Unhosted = append(r.Unhosted, k.Kind)
		}
	}
	if err := format.Answer(e.Stdout, r, r.write); err != nil {
		return err
	}
	return cli.Errorf(cli.ExitDegraded, "no replica responded")
}

func (r storeCheck) write(w io.Writer) error {
	lines := []string{fmt.Sprintf("the database shows %d of %s running", len(r.Running), cli.Count(len(r.Nodes), "registered replica"))}
	for _, n := range r.Nodes {
		lines = append(lines, fmt.Sprintf("replica %s %s", cli.Line(n.ID+"@"+n.Addr), n.Error))
	}
	for _, kind := range r.Unhosted {
		lines = append(lines, fmt.Sprintf("kind %s has waiting messages or alarms, and no running replica", cli.Line(kind)))
	}
	lines = append(lines, r.Notes()...)
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}
