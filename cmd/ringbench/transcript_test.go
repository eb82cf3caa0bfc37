package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// updateTranscripts rewrites testdata/transcripts with the current output. Review
// the diff before committing it.
var updateTranscripts = flag.Bool("update-transcripts", false, "rewrite testdata/transcripts")

// workFolder changes to a temporary directory with the files of testdata/in.
func workFolder(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/in")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
}

// ringbench runs a command line, which may end in "< file".
func ringbench(t *testing.T, line string) (stdout, stderr string, code int) {
	t.Helper()
	var in io.Reader = strings.NewReader("")
	if command, file, ok := strings.Cut(line, " < "); ok {
		f, err := os.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		line, in = command, f
	}
	var out, errs bytes.Buffer
	code = run(strings.Fields(line), in, &out, &errs)
	return out.String(), errs.String(), code
}

// missingDirectory returns this system's message for a file whose directory does not exist.
func missingDirectory(t *testing.T) string {
	t.Helper()
	_, err := os.Create(filepath.Join(t.TempDir(), "none", "file"))
	return plainCause(err).Error()
}

// transcript runs the commands of a transcript and records their output. It
// prefixes stderr lines with "! ", and notes nonzero exit codes.
func transcript(t *testing.T, text string) string {
	t.Helper()
	var b strings.Builder
	for line := range strings.Lines(text) {
		command, ok := strings.CutPrefix(line, "$ ringbench ")
		if !ok {
			continue
		}
		stdout, stderr, code := ringbench(t, strings.TrimSpace(command))
		fmt.Fprintf(&b, "%s%s", line, stdout)
		for complaint := range strings.Lines(stderr) {
			fmt.Fprintf(&b, "! %s", complaint)
		}
		if code != 0 {
			fmt.Fprintf(&b, "[exit %d]\n", code)
		}
		b.WriteString("\n")
	}
	return strings.ReplaceAll(b.String(), missingDirectory(t), "no such file or directory")
}

// The output of the commands is a contract, and must match the transcripts exactly.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/transcripts/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		path, err := filepath.Abs(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			workFolder(t)
			got := transcript(t, string(want))
			if *updateTranscripts {
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(want) {
				t.Errorf("the commands print\n%s\nthe transcript says\n%s", got, want)
			}
		})
	}
}
