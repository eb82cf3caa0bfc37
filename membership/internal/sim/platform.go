package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// A Platform is a configuration that the project ships, with the way in which its processes, the
// pods, are started and find each other. It must recover from every fault without an operator.
type Platform uint8

// The platforms.
const (
	Deployment  Platform = iota + 1 // deploy/service: no disks, new IDs, seeds from DNS
	StatefulSet                     // deploy/kubernetes.yaml: disks, lasting IDs, seeds from DNS
	Database                        // service.Start: no disks, new IDs, and a registry in place of seeds and timeouts
)

// config returns the platform's settings, with the given times.
func (p Platform) config(evictAfter, forgetAfter time.Duration) core.Config {
	switch p {
	case Deployment:
		return core.Config{RemoveDownAfter: evictAfter, SplitBrain: core.QuorumStays, Quorum: 2, AutoReadmit: true, ForgetAfter: forgetAfter}
	case StatefulSet:
		return core.Config{Durable: true, RemoveDownAfter: evictAfter, AutoReadmit: true}
	}
	return core.Config{ForgetAfter: forgetAfter}
}

func (p Platform) hasDNS() bool { return p == Deployment || p == StatefulSet }

// otherPods returns the addresses that DNS gives to a pod.
func (r *Run) otherPods(h *world.Host) (addrs []string) {
	for _, o := range r.slots {
		if o != h {
			addrs = append(addrs, o.Addr)
		}
	}
	return addrs
}

// startPod starts a pod, unless it is running.
func (r *Run) startPod(h *world.Host, how Comeback) {
	if h.Running() {
		return
	}
	if how&EmptyDisk != 0 {
		h.Disk.Wipe()
	}
	if r.plan.Platform == StatefulSet {
		r.world.Assign(h, r.newAddr(h)) // only its ID and its disk last
	}
	r.slots = append(r.slots, h)
	r.start(h)
	if r.plan.Platform == Database {
		r.beat(h)
	}
}

// stopPod begins the shutdown of a pod or, if begin is false, ends its process.
func (r *Run) stopPod(h *world.Host, how Manner, begin bool) {
	r.harm(begin, h)
	r.slots = slices.DeleteFunc(r.slots, func(o *world.Host) bool { return o == h })
	switch {
	case !begin:
		r.world.Kill(h, how&PowerLoss != 0)
	case how&Graceful == 0:
	case r.plan.Platform == StatefulSet:
		r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) { r.views[h.Index].node.End(now, out) })
	default:
		r.command(h, Step{Do: Leave, Host: h.Index, Other: h.Index})
		r.unregister(h)
	}
}

// awaitPods waits until the pods form one cluster (I18) that has no other member (I19).
func (r *Run) awaitPods() {
	if len(r.slots) < 2 {
		return // a shrunk plan, without the quorum
	}
	r.awaitCluster(mergesIn)
	most := r.plan.Core.RemoveDownAfter + healsIn
	if _, in := r.await(most, func() bool { return r.leftover() == "" }); !in {
		r.fail(Evicts, "%v after the pods formed one cluster, %s", most, r.leftover())
	}
	r.awaitCluster(healsIn)
}

// leftover describes a member that is no pod. It returns the empty string if there is none.
func (r *Run) leftover() string {
	first := r.slots[0]
	for e := range r.views[first.Index].node.Members() {
		if !slices.ContainsFunc(r.slots, func(h *world.Host) bool { return h.Node == e.Key() }) {
			return fmt.Sprintf("%s still lists %s", first.Node, e.Key())
		}
	}
	return ""
}
