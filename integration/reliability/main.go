package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run is the program. It returns the exit code: 0, 1 for a failure, or 2 for wrong usage.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	f := flag.NewFlagSet("reliability", flag.ContinueOnError)
	f.SetOutput(stderr)
	only := f.String("only", "", "comma-separated checks to run, such as power-loss,fuzzing")
	list := f.Bool("list", false, "list the checks")
	again := f.Bool("page", false, "regenerate the page from the recorded results without running any check")
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 2
	}
	if *list {
		for _, c := range checks {
			fmt.Fprintf(stdout, "%s\n\t%s\n\t%s\n", c.name, c.what, c.command)
		}
		return 0
	}
	chosen, err := choose(*only)
	if f.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q: use -only to select checks", f.Arg(0))
	}
	if err != nil {
		fmt.Fprintln(stderr, "reliability:", err)
		return 2
	}
	if err := update(ctx, chosen, *again, stderr); err != nil {
		fmt.Fprintln(stderr, "reliability:", err)
		return 1
	}
	return 0
}

// update reruns the chosen checks or, if pageOnly is set, only regenerates the
// page.
func update(ctx context.Context, chosen []check, pageOnly bool, stderr io.Writer) error {
	top, err := output("git", "rev-parse", "--show-toplevel")
	if err != nil {
		return fmt.Errorf("this command must run in a clone of the repository: %w", err)
	}
	if pageOnly {
		return writeAgain(top)
	}
	var errs []error
	for _, c := range chosen {
		if err := renew(ctx, c, top, stderr); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// writeAgain regenerates the page from the existing ledger.
func writeAgain(top string) error {
	l, err := readLedger(filepath.Join(top, ledgerFile))
	if err != nil {
		return err
	}
	return l.writePage(top)
}

// choose returns the checks in a list of names or aliases, or all if the list is empty.
func choose(names string) ([]check, error) {
	if names == "" {
		return checks, nil
	}
	var chosen []check
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(checks, func(c check) bool { return name != "" && (c.name == name || c.alias == name) })
		if i < 0 {
			return nil, fmt.Errorf("unknown check %q: see -list", name)
		}
		chosen = append(chosen, checks[i])
	}
	return chosen, nil
}

// The output files. Their contents do not affect any check.
const (
	page       = "RELIABILITY.md"
	ledgerFile = "integration/reliability/ledger.json"
)

// commitOf returns the last commit that changed the repository in top, or an error
// if there are uncommitted changes. It ignores the output files, which may be
// changed or committed during a run. The exclusion pathspecs in but allow further
// uncommitted changes.
func commitOf(top string, but ...string) (string, error) {
	files := []string{"--", ":/", ":!/" + page, ":!/" + ledgerFile}
	status := append([]string{"-C", top, "status", "--porcelain", "--untracked-files=all"}, files...)
	changed, err := output("git", append(status, but...)...)
	if err != nil {
		return "", err
	}
	if changed != "" {
		return "", fmt.Errorf("results are recorded by commit; commit these changed files first:\n%s", changed)
	}
	return output("git", append([]string{"-C", top, "log", "-1", "--format=%h", "--abbrev=7"}, files...)...)
}

// errUnfit reports a run that is not valid evidence for its claim.
var errUnfit = errors.New("result not recorded")

// renew runs a check, and updates the ledger and the page. It returns an error if
// the check fails or cannot run. It records nothing if the run is interrupted, or
// if the source changes during it.
func renew(ctx context.Context, c check, top string, stderr io.Writer) error {
	commit, err := commitOf(top)
	if err != nil {
		return err
	}
	if _, err := readLedger(filepath.Join(top, ledgerFile)); err != nil {
		return err // fail now, not after hours
	}
	began := time.Now()
	found, failure := c.run(ctx, top, stderr)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	after, err := commitOf(top, ":!/*/testdata/fuzz/*") // where a fuzz target saves failing inputs
	if err == nil && after != commit {
		err = fmt.Errorf("HEAD moved to %s from %s", after, commit)
	}
	if err != nil {
		return errors.Join(failure, fmt.Errorf("%w, since the files changed during the run: %w", errUnfit, err))
	}
	if errors.Is(failure, errUnfit) {
		return failure
	}
	e := entry{
		Check: c.name, Command: c.command, Commit: commit, Date: began.UTC().Format(time.DateOnly),
		Seconds: int(time.Since(began).Seconds()), Failed: failure != nil, Counts: found,
	}
	fmt.Fprintf(stderr, "%s: %s; violations: %s\n", c.name, e.summary(c), e.violations())
	l, err := readLedger(filepath.Join(top, ledgerFile)) // reread, because another run may have written it
	if err != nil {
		return err
	}
	l = l.with(e)
	return errors.Join(failure, l.write(filepath.Join(top, ledgerFile)), l.writePage(top))
}

// run runs a check's command and returns its counts. It saves the output in a file,
// because the run is slow and the output has more detail, such as the seeds
// that failed.
func (c check) run(ctx context.Context, top string, stderr io.Writer) (counts, error) {
	log, err := os.CreateTemp("", "reliability-"+c.name+"-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "bash", "-c", c.command)
	cmd.Dir = top
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 30 * time.Second
	out, in := io.Pipe()
	cmd.Stdout, cmd.Stderr = in, in

	var mu sync.Mutex
	var last string
	done := make(chan struct{})
	go func() {
		began := time.Now()
		for t := time.NewTicker(15 * time.Second); ; {
			select {
			case <-t.C:
				mu.Lock()
				fmt.Fprintf(stderr, "%s, %v: %.100s\n", c.name, time.Since(began).Round(time.Second), last)
				mu.Unlock()
			case <-done:
				t.Stop()
				return
			}
		}
	}()
	defer close(done)

	go func() { in.CloseWithError(cmd.Run()) }()
	var found counts
	fit := false
	err = found.read(out, func(line string) {
		fit = fit || strings.Contains(line, c.needs)
		fmt.Fprintln(log, line)
		mu.Lock()
		last = line
		mu.Unlock()
	})
	fmt.Fprintf(stderr, "%s: its output is in %s\n", c.name, log.Name())
	if err == nil && !fit && c.needs != "" {
		err = fmt.Errorf("%w: the output does not contain %q", errUnfit, c.needs)
	}
	return found, err
}

func output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).Output()
	return strings.TrimSpace(string(out)), err
}
