package entitytest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// unknownAlarm describes an alarm that follows no time of a sample state.
const unknownAlarm = "?"

// describeAlarm returns the times of a state that an alarm follows, and its distance from them, such as
// "$.Renew -72h0m0s". Alarms have no names, so only this tells them apart.
func describeAlarm(state reflect.Type, when func(state any) time.Time) (description string) {
	defer func() {
		if recover() != nil { // no sample need be a valid state
			description = unknownAlarm
		}
	}()
	base := time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, flags := range []bool{false, true} { // an alarm may need a field such as Active
		s := sample{flags: flags, times: make(map[string]*time.Time)}
		value := reflect.New(state)
		s.fill(rootPath, value.Elem(), base, 0)
		at := when(value.Interface())

		var follows []string
		for _, path := range slices.Sorted(maps.Keys(s.times)) {
			*s.times[path] = base.AddDate(1, 0, 0)
			if when(value.Interface()).Sub(at) > 24*time.Hour {
				follows = append(follows, path)
			}
			*s.times[path] = base
		}
		if len(follows) > 0 {
			return fmt.Sprint(strings.Join(follows, ","), " ", at.Sub(base))
		}
	}
	return unknownAlarm
}

// A sample fills in a state.
type sample struct {
	flags bool                  // the value of each boolean
	times map[string]*time.Time // by path
}

func (s sample) fill(path string, v reflect.Value, at time.Time, depth int) {
	const maxDepth = 6 // a type may contain itself
	switch {
	case depth > maxDepth || !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		s.times[path] = v.Addr().Interface().(*time.Time)
		*s.times[path] = at
	case v.Kind() == reflect.Bool:
		v.SetBool(s.flags)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		s.fill(path, v.Elem(), at, depth+1)
	case v.Kind() == reflect.Struct:
		for f, value := range v.Fields() {
			name, _, _ := strings.Cut(cmp.Or(f.Tag.Get("cbor"), f.Tag.Get("json")), ",")
			s.fill(path+"."+cmp.Or(name, f.Name), value, at, depth+1)
		}
	}
}

// alarmFaults reports the changes of a kind's alarms, each of which needs a step by the operator.
func alarmFaults(kind string, old, next []string) (faults []fault) {
	if old == nil {
		return nil
	}
	rewrite := "Run clusterluck entity rewrite " + operand(kind) + " after the rollout."
	for i := range max(len(old), len(next)) {
		f := fault{remedy: rewrite}
		switch {
		case i >= len(old):
			f.change = fmt.Sprintf("alarm %d (%s) was added", i+1, next[i])
			f.effect = "An existing key schedules it only at its next call."
		case i < len(next) && old[i] == next[i]:
			continue
		case old[i] != unknownAlarm && slices.Contains(next, old[i]):
			f.change = fmt.Sprintf("alarm %d (%s) has moved", i+1, old[i])
			f.effect = "Its pending runs get another Tx.ID, and a rollback can erase them."
			f.remedy = "Add and remove alarms only at the end. To retire another, make it return the zero time."
		case i >= len(next):
			f.change = fmt.Sprintf("alarm %d (%s) was removed", i+1, old[i])
			f.effect = "Keys keep it for a rollback, and check each minute once it is due."
		default:
			f.change = fmt.Sprintf("alarm %d changed from %s to %s", i+1, old[i], next[i])
			f.effect = "An existing key keeps the old time until its next call."
		}
		faults = append(faults, f)
	}
	return faults
}
