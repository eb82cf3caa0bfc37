package replicated

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// acceptLoss runs the command, and returns its report. The preview must agree with that.
func (c *cluster) acceptLoss(via string) string {
	c.Helper()
	k := c.Node(via).Kernel()
	preview, err := genserver.Call[lossPreview](c.within(time.Minute), k, serverName, eventPlanLoss, nil)
	c.ok(err)
	report, err := genserver.Call[string](c.within(time.Minute), k, serverName, eventAcceptLoss, nil)
	c.ok(err)
	if preview.Text != report || preview.Needed == (report == nothingLost) {
		c.Errorf("the preview is %+v, and the report %q", preview, report)
	}
	return report
}

// Three of six nodes are lost, and one of them returns from an old backup. Only the keys that have no other
// replica get their deleted values back.
func TestOutdatedDiskServesOnlyTheRangesThatNeedIt(t *testing.T) {
	scenarioWith(t, options{nodes: 6}, func(c *cluster) {
		orphan := c.keyOn("n4", "n5", "n6")
		owners := map[string][]string{orphan: nil}
		for i := range someKeys {
			owners[fmt.Sprint("k", i)] = nil
		}
		for key := range owners {
			owners[key] = c.Node("n1").Owners(key, defaultCopies)
			c.add("n1", key, "milk")
		}
		elapse(time.Second)
		backup := c.backUp("n4")
		for key := range owners {
			c.ok(c.store("n1").Clear(c.Context(), key))
		}
		c.awaitReclaimed()

		c.kill("n4", "n5", "n6")
		c.restore("n4", backup)
		c.ok(c.Node("n1").Remove(c.Context(), "n5", "n6"))
		c.WaitAgree()
		if report := c.acceptLoss("n1"); !strings.Contains(report, "only outdated copies") || !strings.Contains(report, "; 0% have lost every") {
			c.Errorf("got the report %q", report)
		}
		c.settle("n1")
		c.awaitReclaimed()
		for key, owners := range owners {
			if slices.Min(owners) == "n4" {
				c.want("n1", key, "milk")
			} else {
				c.want("n1", key)
			}
		}
	})
}

// The old nodes are lost during a handoff, and the ring changes before the loss is accepted.
func TestAcceptLossKeepsWhatANewcomerHas(t *testing.T) {
	scenarioWith(t, options{nodes: 3}, func(c *cluster) {
		c.fill("n1")
		c.intercept(func(from string, r transport.RequestInfo) error {
			if r.Event == eventVote && c.store(from).member.Load().view().Number > 1 {
				return errInjected // the handoff does not end
			}
			return nil
		})
		c.join("n4", "n1")
		elapse(5 * time.Second)
		copied := c.backUp("n4")

		c.kill("n1", "n2", "n3")
		c.intercept(nil)
		c.WaitAgree()
		c.ok(c.Node("n4").Remove(c.Context(), "n1", "n2", "n3"))
		c.wantError(c.command("n4", eventAcceptLoss), "add a node")
		for _, id := range []string{"n5", "n6", "n7", "n8"} {
			c.join(id, "n4")
		}
		c.acceptLoss("n4")

		check := func() {
			for i := range someKeys {
				if key := fmt.Sprint("k", i); copied[c.storageKey(key)] != nil {
					c.want("n5", key, "milk")
				}
			}
		}
		check() // during the handoff
		c.settle("n4")
		check()
		if len(copied) < someKeys/2 {
			c.Errorf("n4 had only %d entries", len(copied))
		}
	})
}

// A backup stands beside an empty disk, which the leader has made a replica.
func TestEmptyDiskDoesNotDisplaceABackup(t *testing.T) {
	scenarioWith(t, options{nodes: 6}, func(c *cluster) {
		lost := c.Node("n1").Owners("", 6)[3:] // no acceptors
		via := c.Node("n1").Owner("")
		key := c.keyOn(lost...)
		c.add(via, key, "milk")
		elapse(time.Second)
		backup := c.backUp(lost[0])
		c.awaitReclaimed()

		c.kill(lost...)
		c.restore(lost[0], backup)
		c.restore(lost[1], nil)
		c.restore(lost[2], nil)
		elapse(20 * time.Second)
		c.acceptLoss(via)
		c.settle(via)
		c.want(via, key, "milk")
	})
}

func TestAcceptLossSaysWhatToDoFirst(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.kill("n1", "n2")
		c.restart("n3") // it reaches nobody, and so never finishes its start
		c.WaitAgree()
		c.ok(c.Node("n3").Remove(c.Context(), "n1", "n2"))
		start := time.Now()
		c.wantError(c.command("n3", eventAcceptLoss), "add a node")

		c.join("n4", "n3")
		c.join("n5", "n3")
		c.join("n6", "n3")
		c.storages["n6"].inject(storageFaults{failScans: 1})
		elapse(2 * time.Second)
		c.wantError(c.command("n3", eventAcceptLoss), "(n6: the storage cannot be read")
		if took := time.Since(start); took > 4*requestTimeout {
			c.Errorf("the commands took %v", took)
		}
	})
}

// The starts that reach nobody must not use up the commit numbers that the backup lacks.
func TestRestoreIsDetectedAfterStartsWithoutANetwork(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		backup := c.backUp("n2")
		c.add("n1", "k", "milk")
		elapse(2 * defaultPace.poll)

		c.kill("n2")
		c.Partition("n2")
		c.restore("n2", backup)
		for range 5 {
			elapse(time.Second)
			c.restart("n2")
		}
		c.Heal()
		c.settle("n1")
		if c.diskOf("n2") == backup.state().Disk {
			c.Error("the restored disk was not erased")
		}
	})
}

// A replica is down while its keys move to new nodes, which are then lost. When it returns, it has the last copy.
func TestFormerReplicaKeepsTheLastCopy(t *testing.T) {
	for _, outdated := range []bool{false, true} {
		scenarioWith(t, options{nodes: 3}, func(c *cluster) {
			c.fill("n1")
			c.awaitReclaimed()
			c.kill("n3")
			lost := []string{"n4", "n5", "n6"}
			for _, id := range lost {
				c.join(id, "n1")
			}
			if elapse(10 * time.Second); outdated {
				c.ok(c.Node("n1").Remove(c.Context(), "n3"))
				c.add("n1", "another", "tea")
				c.settle("n1")
				c.awaitReclaimed()
			}

			c.kill(lost...)
			c.Restart("n3")
			for _, id := range lost {
				c.restore(id, nil)
			}
			if elapse(10 * time.Second); c.Node("n3").Alone() {
				c.ok(c.Node("n3").Meet(c.Context(), c.Node("n1").Addr()))
			}
			c.WaitAgree()
			if report := c.acceptLoss("n1"); !strings.HasSuffix(report, "; 0% have lost every complete copy") {
				c.Errorf("got the report %q", report)
			}
			c.settle("n1")
			c.wantFilled("n1")
		})
	}
}

// Whoever followed an advice to remove n1 would lose the only copy that is left.
func TestLossAdviceNamesNoNodeThatRuns(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.kill("n1", "n2", "n3")
		c.Restart("n1")
		elapse(10 * time.Second)
		if s := c.stats("n1"); !strings.Contains(s.Problem, ": start n2 and n3 with") || len(s.Recoverable) != 3 {
			c.Errorf("n1 reports %+v", s)
		}

		c.restore("n2", nil)
		c.restore("n3", nil)
		elapse(10 * time.Second)
		if s := c.stats("n1"); !strings.Contains(s.Problem, ": if the missing data is gone") || len(s.Recoverable) > 0 {
			c.Errorf("n1 reports %+v", s)
		}
	})
}

// The only recent disk has lost a record, which an old backup of another has.
func TestOutdatedDiskServesADamagedSection(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		c.fill("n1")
		elapse(time.Second)
		backup := c.backUp("n1")
		c.add("n1", "later", "tea")
		c.awaitReclaimed()

		survivor := c.backUp("n3")
		delete(survivor, c.storageKey("k0"))
		c.kill("n1", "n2", "n3")
		c.restore("n3", survivor)
		c.restore("n1", backup)
		c.restore("n2", nil)
		c.WaitAgree()
		if report := c.acceptLoss("n3"); !strings.Contains(report, "1.6% have only outdated copies") {
			c.Errorf("got the report %q", report)
		}
		c.settle("n1")
		c.wantFilled("n2")
	})
}
