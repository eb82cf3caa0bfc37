package entity_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// The rollback comes after the rewrite has checked the hosts, and before its next batch.
func TestRewriteThatMeetsARollbackRetiresNoAlarm(t *testing.T) {
	withDeployment(t, storeMode, func(t *testing.T, d *deployment) {
		var runs alarmRuns
		deploy(d, timetables(2, runs.count))
		d.setTime("a", 1, time.Minute)
		d.setTime("b", 1, time.Minute)
		rollBack := sync.OnceFunc(func() { deploy(d, timetables(1, runs.count)) })
		_, err := d.Rewrite(t.Context(), "plan", entity.RewriteOptions{Batch: 1, Progress: func(entity.Rewritten) { rollBack() }})
		if err == nil || !strings.Contains(err.Error(), "rollout") {
			t.Errorf("got error %v, want one that names the rollout", err)
		}
		deploy(d, timetables(2, runs.count))
		elapse(2 * time.Minute)
		runs.want(t, 0, 2)
	})
}
