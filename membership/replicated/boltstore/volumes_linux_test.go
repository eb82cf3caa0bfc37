//go:build mount

package boltstore_test

// This file has the table testdata/behavior/volumes.txt. It uses only Open, Write and Close, and no other file of the
// package, so that it can run on an earlier release too.

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"

	"github.com/clusterluck/clusterluck/membership/replicated/boltstore"
)

var updateVolumes = flag.Bool("update", false, "record testdata/behavior/volumes.txt again")

const (
	volumesFile = "testdata/behavior/volumes.txt"
	dataBytes   = 48 << 20 // of the values with which each row starts

	// growthTolerance is in megabytes. bbolt chooses among its free pages at random.
	growthTolerance = 6

	// killedRow names the variable that makes TestVolumes run the first part of a row, and exit without Close.
	killedRow = "BOLTSTORE_TEST_ROW"
)

// A mix draws the sizes of values.
type mix struct {
	name string
	size func(*rand.Rand) int
}

var mixes = []mix{
	{"400B", func(*rand.Rand) int { return 400 }},
	{"2-20kB", func(r *rand.Rand) int { return 2000 + r.IntN(18_000) }},
	{"200kB", func(*rand.Rand) int { return 200_000 }},
	{"10B-1MB", func(r *rand.Rand) int { return int(10 * math.Pow(10, 5*r.Float64())) }},
	{"100B,5%:100kB", func(r *rand.Rand) int { return []int{100_000, 100}[min(1, r.IntN(20))] }},
}

// A volumeRow is one program. It fills a volume, adds small values, deletes keys, is killed, adds values of its mix,
// and restarts.
type volumeRow struct {
	Mix           int // an index of mixes
	Deleted, Full int // percentages of the keys, and of the volume
	Dir           string
}

// Only root can mount a volume. A row may be better than the recorded one.
func TestVolumes(t *testing.T) {
	if arg := os.Getenv(killedRow); arg != "" {
		var r volumeRow
		fmt.Sscan(arg, &r.Mix, &r.Deleted, &r.Dir)
		r.runUntilKilled(t)
	}

	table, _ := os.ReadFile(volumesFile)
	recorded := strings.Split(string(table), "\n")
	lines := []string{"values\tdeleted\tfull\tgrowth in MB\tdeletions\tstart after a kill\tnew values\tstart after a stop"}
	for i := range mixes {
		for _, deleted := range []int{5, 33, 100} {
			for _, full := range []int{50, 80, 90, 100} {
				line := []string{mixes[i].name, fmt.Sprint(deleted, "%"), fmt.Sprint(full, "%")}
				t.Run(strings.Join(line, "/"), func(t *testing.T) {
					line = append(line, volumeRow{i, deleted, full, t.TempDir()}.run(t)...)
					if !*updateVolumes && isWorse(line, strings.Fields(recorded[len(lines)])) {
						t.Errorf("got %v, want no worse than line %d of %s; record it with -update", line, len(lines)+1, volumesFile)
					}
				})
				lines = append(lines, strings.Join(line, "\t"))
			}
		}
	}

	if *updateVolumes {
		var text strings.Builder
		w := tabwriter.NewWriter(&text, 0, 0, 4, ' ', 0)
		fmt.Fprintln(w, strings.Join(lines, "\n"))
		check(t, w.Flush())
		check(t, os.WriteFile(volumesFile, []byte(text.String()), 0o644))
	}
}

func isWorse(got, recorded []string) bool {
	growth, _ := strconv.Atoi(got[3])
	limit, _ := strconv.Atoi(recorded[3])
	for i := 4; i < len(got); i++ {
		if got[i] != "yes" && recorded[i] == "yes" {
			return true
		}
	}
	return growth > limit+growthTolerance
}

// run returns the results of the row.
func (r volumeRow) run(t *testing.T) []string {
	check(t, syscall.Mount("tmpfs", r.Dir, "tmpfs", 0, "size=1g"))
	defer func() { check(t, syscall.Unmount(r.Dir, 0)) }()
	s, started := r.start()
	if !started || !writeAll(s, r.values("old", dataBytes), 100) {
		t.Fatal("cannot fill the volume")
	}
	check(t, s.Close())
	before := r.fileSize(t)
	check(t, syscall.Mount("", r.Dir, "", syscall.MS_REMOUNT, fmt.Sprint("size=", before*100/int64(r.Full))))

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestVolumes$")
	child.Env = append(os.Environ(), fmt.Sprintf("%s=%d %d %s", killedRow, r.Mix, r.Deleted, r.Dir))
	deletions := child.Run() == nil

	s, afterKill := r.start()
	newValues := afterKill && writeAll(s, r.values("new", dataBytes*r.Deleted/100/4), 1)
	if s != nil {
		check(t, s.Close())
	}
	s, afterStop := r.start()
	if s != nil {
		check(t, s.Close())
	}

	results := []string{fmt.Sprint((r.fileSize(t) - before + 1<<19) >> 20)}
	for _, works := range []bool{deletions, afterKill, newValues, afterStop} {
		results = append(results, map[bool]string{true: "yes", false: "no"}[works])
	}
	return results
}

// runUntilKilled adds small values, which may fail, and deletes keys. Its exit code reports whether those have gone.
func (r volumeRow) runUntilKilled(t *testing.T) {
	s, started := r.start()
	if !started {
		t.Fatal("cannot start")
	}
	var small []keyValue
	for i := range 1000 {
		small = append(small, keyValue{hashedKey("small", i), make([]byte, 50)})
	}
	writeAll(s, small, 20)

	// A deletion or an expiry leaves a tombstone, and a sweep later removes those in the order of their keys.
	doomed := r.values("old", dataBytes)
	doomed = doomed[:len(doomed)*r.Deleted/100]
	for i := range doomed {
		doomed[i].value = make([]byte, 9)
	}
	gone := writeAll(s, doomed, 256)
	slices.SortFunc(doomed, func(a, b keyValue) int { return strings.Compare(a.key, b.key) })
	for i := range doomed {
		doomed[i].value = nil
	}
	if gone = writeAll(s, doomed, 1024) && gone; !gone {
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

// start opens the storage, and reports whether it then takes the store's state and a deletion.
func (r volumeRow) start() (_ *boltstore.Storage, works bool) {
	s, err := boltstore.Open(r.Dir)
	if err != nil {
		return nil, false
	}
	state := append([]byte{3}, make([]byte, 2000)...)
	return s, s.Write(map[string][]byte{"state": state}) == nil && writeAll(s, []keyValue{{key: hashedKey("small", 0)}}, 1)
}

type keyValue struct {
	key   string
	value []byte
}

// values returns a fixed series of the row's mix, up to a total size.
func (r volumeRow) values(prefix string, total int) (all []keyValue) {
	random, data := rand.New(rand.NewPCG(1, uint64(prefix[0]))), make([]byte, 1<<20)
	for {
		size := mixes[r.Mix].size(random)
		if total -= size; total < 0 {
			return all
		}
		all = append(all, keyValue{hashedKey(prefix, len(all)), data[:size]})
	}
}

// hashedKey places a key by its hash, as the store does.
func hashedKey(prefix string, i int) string {
	key := fmt.Sprint(prefix, i)
	sum := sha256.Sum256([]byte(key))
	return "r" + string(sum[:8]) + key
}

// writeAll writes batches of up to n entries or a megabyte. As the store does, it halves them after a failure. It
// reports false once a single entry fails.
func writeAll(s *boltstore.Storage, entries []keyValue, n int) bool {
	for len(entries) > 0 && n > 0 {
		batch, count := map[string][]byte{"serial": make([]byte, 528)}, 0
		for size := 0; count < min(n, len(entries)) && size < 1<<20; count++ {
			batch[entries[count].key] = entries[count].value
			size += len(entries[count].value)
		}
		if s.Write(batch) == nil {
			entries = entries[count:]
		} else {
			n = count / 2
		}
	}
	return len(entries) == 0
}

// fileSize returns the room that replicated.db takes on the volume.
func (r volumeRow) fileSize(t *testing.T) int64 {
	var info syscall.Stat_t
	check(t, syscall.Stat(filepath.Join(r.Dir, "replicated.db"), &info))
	return info.Blocks * 512
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
