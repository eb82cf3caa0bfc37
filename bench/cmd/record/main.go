// Record asks other programs where they place keys, and writes the answers to
// the golden files of hashring/compat. It does not import that package.
//
// Usage:
//
//	go -C bench run ./cmd/record [-check] [-dir DIR] [scheme ...]
//
// With -check it writes nothing, and exits 1 if an answer differs from the
// files. A different program version alone is not a difference.
//
// Record needs Linux on x86, gcc, a JDK, and the Debian packages
// libmemcached-dev, libspymemcached-java, nutcracker and nginx. Every server
// that it starts listens on loopback or on a Unix socket in a temporary
// directory. Addresses determine placement, so the ports are fixed: 25001, 25002,
// 11211 and, for nginx servers without a port, 80, which usually requires root.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/clusterluck/clusterluck/internal/golden"
)

// An oracle is the program that defines a scheme.
type oracle struct {
	program string // Debian package or Go module
	cases   func() []golden.Case
	// ask returns the owner of each key. All cases share the temporary directory dir.
	ask func(ctx context.Context, dir string, c golden.Case, keys []string) ([]int, error)
}

var oracles = map[string]oracle{
	"libmemcached":       {"libmemcached-dev", withFailures(libmemcachedCases, ejections), askLibmemcached("weighted")},
	"libmemcached-plain": {"libmemcached-dev", withFailures(libmemcachedCases, ejections), askLibmemcached("plain")},
	"spymemcached":       {"libspymemcached-java", withFailures(spymemcachedCases, spymemcachedFailures), askSpymemcached},
	"twemproxy":          {"nutcracker", withFailures(twemproxyCases, ejections), askTwemproxy},
	"nginx":              {"nginx", withFailures(nginxCases, nginxFailures), askNginx},
	"ringhash":           {"google.golang.org/grpc", withFailures(grpcCases, grpcFailures), askGRPC},
	"groupcache":         {"github.com/golang/groupcache", crcCases, askGroupcache},
	"stathat":            {"stathat.com/c/consistent", withFailures(crcCases, stathatFailures), askStathat},
	"goredis":            {"github.com/redis/go-redis/v9", withFailures(goRedisCases, failures), askGoRedis},
	"buraksezer-v0":      buraksezer("v0.10.0"),
	"buraksezer-v1":      buraksezer("v1.1.0"),
	"serialx":            {"github.com/serialx/hashring", withFailures(serialxCases, weightedFailures), askSerialx},
}

func main() {
	check := flag.Bool("check", false, "compare with the golden files instead of writing them")
	dir := flag.String("dir", "../hashring/compat/testdata", "`directory` of the golden files")
	flag.Parse()
	schemes, all := flag.Args(), slices.Sorted(maps.Keys(oracles))
	if len(schemes) == 0 {
		schemes = all
	}
	for _, s := range schemes {
		if !slices.Contains(all, s) {
			fmt.Fprintf(os.Stderr, "record: unknown scheme %q; want one of %s\n", s, strings.Join(all, ", "))
			os.Exit(2)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := 0
	for _, s := range schemes {
		path := filepath.Join(*dir, s+".json")
		f, err := oracles[s].record(ctx)
		if err == nil && *check {
			err = compare(path, f)
		} else if err == nil {
			err = write(path, f)
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "record: %s: %v\n", s, err)
			code = 1
			continue
		}
		fmt.Printf("%s: %d cases of %d keys from %s %s\n", s, len(f.Cases), golden.KeyCount, f.Program, f.Version)
	}
	stop()
	os.Exit(code)
}

func (o oracle) record(ctx context.Context) (f golden.File, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	f = golden.File{Program: o.program, Cases: o.cases()}
	if f.Version, err = version(ctx, o.program); err != nil {
		return f, err
	}
	dir, err := os.MkdirTemp("", "record")
	if err != nil {
		return f, err
	}
	defer os.RemoveAll(dir)

	for i := range f.Cases {
		c := &f.Cases[i]
		keys := golden.Keys(c.ASCII)
		// Some generated keys are also listed with their owners.
		const listed = 4
		keys = append(keys, keys[7:7+listed]...)
		keys = slices.AppendSeq(keys, maps.Keys(c.Owners))
		owners, err := o.ask(ctx, dir, *c, keys)
		if err == nil && len(owners) != len(keys) {
			err = fmt.Errorf("got %d answers, want %d", len(owners), len(keys))
		}
		if err != nil {
			return f, fmt.Errorf("case %q: %w", c.Name, err)
		}
		c.Digest = golden.Digest(owners[:golden.KeyCount])
		c.Owners = map[string]int{}
		for j := golden.KeyCount; j < len(keys); j++ {
			c.Owners[keys[j]] = owners[j]
		}
	}
	return f, nil
}

// version returns the version of a Go module or an installed Debian package.
func version(ctx context.Context, program string) (string, error) {
	if _, version, ok := strings.Cut(program, "@"); ok {
		return version, nil
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == program {
				return m.Version, nil
			}
		}
	}
	return output(exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${Version}", program))
}

// output runs a command and returns its standard output. An error includes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd.Args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}

// write stores f with one case on each line.
func write(path string, f golden.File) error {
	var lines []string
	for _, c := range f.Cases {
		line, err := json.Marshal(c)
		if err != nil {
			return err
		}
		lines = append(lines, string(line))
	}
	text := fmt.Sprintf("{\"program\":%q,\"version\":%q,\"cases\":[\n%s\n]}\n", f.Program, f.Version, strings.Join(lines, ",\n"))
	return os.WriteFile(path, []byte(text), 0o666)
}

// compare returns an error that names each case in which f differs from the file.
func compare(path string, f golden.File) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var stored golden.File
	if err := json.Unmarshal(data, &stored); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(stored.Cases) != len(f.Cases) {
		return fmt.Errorf("%s has %d cases, want %d", path, len(stored.Cases), len(f.Cases))
	}
	var errs []error
	for i, c := range f.Cases {
		if !reflect.DeepEqual(c, stored.Cases[i]) {
			errs = append(errs, fmt.Errorf("case %q: version %s differs from the recording of version %s", c.Name, f.Version, stored.Version))
		}
	}
	return errors.Join(errs...)
}
