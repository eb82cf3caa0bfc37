package vectorclocktest

import (
	"math/rand/v2"
	"slices"
)

// A Failer is the subset of [testing.TB] that [Check] uses to report failures.
type Failer interface {
	Helper()
	Errorf(format string, args ...any)
}

// Check tests impl against all laws. It runs the given number of random programs, which
// increment and merge clocks over a few actors, and compares the results with a
// map-based reference model. Each violated law is reported once through t.Errorf, with
// the seed and the index of the first program that violated it. The same seed always
// generates the same programs.
func Check[C any](t Failer, impl Implementation[C], seed uint64, programs int) {
	t.Helper()
	left := laws[C]()
	for i := range programs {
		r := impl.play(random(rand.New(rand.NewPCG(seed, uint64(i)))))
		left = slices.DeleteFunc(left, func(l law[C]) bool {
			broken := l.broken(r)
			if broken != "" {
				t.Errorf("%s: seed %d, program %d: %s", l.name, seed, i, broken)
			}
			return broken != ""
		})
	}
}

// Names returns the names of all laws, as reported by [Check] and accepted by [Broken].
func Names() []string {
	var names []string
	for _, l := range laws[struct{}]() {
		names = append(names, l.name)
	}
	return names
}

// Broken runs program p against impl and checks the named law. It returns a description
// of the violation, or "" if the law holds. Only the first 16 steps of p are run.
// Broken panics if name is not one of [Names].
func Broken[C any](impl Implementation[C], name string, p Program) string {
	for _, l := range laws[C]() {
		if l.name == name {
			return l.broken(impl.play(p))
		}
	}
	panic("vectorclocktest: unknown law " + name)
}
