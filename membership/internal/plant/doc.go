// Package plant verifies that the checks of membership detect bugs. It consists of
// tests only.
//
// Each bug is a set of source patches. This command applies one bug at a time with
// "go test -overlay", and runs the checks that must find it: the simulator, the model
// checker, the failure detector's property tests or those of package replicated.
//
//	go test -v -tags inject ./membership/internal/plant
//
// Without that tag, the tests only verify that every patch still applies. If you change
// a patched line, update its patch in bugs_test.go, and select that bug with -run.
package plant
