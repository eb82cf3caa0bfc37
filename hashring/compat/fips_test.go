//go:build !purego

package compat_test

import (
	"crypto/fips140"
	"errors"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

func TestSchemesWithMD5FailInFIPSOnlyMode(t *testing.T) {
	if !fips140.Enforced() {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}

	withMD5 := []compat.Scheme{compat.Libmemcached, compat.Spymemcached, compat.Twemproxy, compat.Serialx}
	nodes := hashring.NodesOf("10.0.0.1:80", "10.0.0.2:80")
	for _, scheme := range compat.Schemes() {
		table, err := compat.New(compat.Options{Scheme: scheme}, nodes...)
		if slices.Contains(withMD5, scheme) {
			if !errors.Is(err, hashring.ErrOptions) {
				t.Errorf("%v: got the error %v, want ErrOptions", scheme, err)
			}
			fips140.WithoutEnforcement(func() { table, err = compat.New(compat.Options{Scheme: scheme}, nodes...) })
		}
		if err != nil {
			t.Fatalf("%v: %v", scheme, err)
		}
		if _, ok := table.Owner("key"); !ok {
			t.Errorf("%v: the key has no owner", scheme)
		}
	}
}
