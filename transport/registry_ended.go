package transport

import (
	"maps"
	"time"
)

// A service's own statistics end with its registration, and so would every trace of a crash that ends it.
// The registry therefore keeps a record for [Stats].

// An ender is a [Service] that reports how it has ended. Only package genserver implements it.
type ender interface {
	// Ended is called once the service is no longer registered. It returns the service's name in metrics, the
	// number of its crashes, and whether a failure has ended it permanently.
	Ended() (label string, crashes uint64, dead bool)
}

// endedMax limits each map of an endedServices, because programs may generate names.
const endedMax = 100

// endedServices describes the services that have ended. The registry's lock guards it.
type endedServices struct {
	crashes map[string]uint64       // by label
	dead    map[string]*deadService // by name, until that is registered again
}

// A deadService is a service that a failure has ended permanently.
type deadService struct {
	ended   time.Time
	refused time.Time // of the last request from another node; zero if there was none
}

// lastActive returns the later of the two times.
func (d *deadService) lastActive() time.Time {
	if d.refused.IsZero() {
		return d.ended
	}
	return d.refused
}

// addCrashes counts the crashes of a service that has ended.
func (e *endedServices) addCrashes(label string, n uint64) {
	if n == 0 {
		return
	}
	if e.crashes == nil {
		e.crashes = make(map[string]uint64)
	}
	if _, listed := e.crashes[label]; !listed && len(e.crashes) >= endedMax {
		label = others
	}
	e.crashes[label] += n
}

// addDead records a dead service. At the limit, it forgets the one that has been inactive for longest.
func (e *endedServices) addDead(now time.Time, name string) {
	if e.dead == nil {
		e.dead = make(map[string]*deadService)
	}
	if len(e.dead) >= endedMax {
		var oldest string
		for name, d := range e.dead {
			if oldest == "" || d.lastActive().Before(e.dead[oldest].lastActive()) {
				oldest = name
			}
		}
		delete(e.dead, oldest)
	}
	e.dead[name] = &deadService{ended: now}
}

// noteEnd records the end of the service s, which was registered under name.
func (r *registry) noteEnd(name string, s Service) {
	service, ok := s.(ender)
	if !ok {
		return
	}
	label, crashes, dead := service.Ended()
	if crashes == 0 && !dead {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended.addCrashes(label, crashes)
	if dead && r.services.get(name) == nil { // a successor may have been quick
		r.ended.addDead(time.Now(), name)
	}
}

// noteRefusal records that a request from another node has found no service of the given name.
func (r *registry) noteRefusal(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.ended.dead[name]; d != nil {
		d.refused = time.Now()
	}
}

// describeEnded fills in the fields of s that concern the services that have ended.
func (r *registry) describeEnded(s *Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Crashes = maps.Clone(r.ended.crashes)
	for name, d := range r.ended.dead {
		if s.Dead == nil {
			s.Dead = make(map[string]time.Time)
		}
		s.Dead[name] = d.refused
	}
}
