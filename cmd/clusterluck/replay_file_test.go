package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Placeholders for the JavaScript clusterluck's replies that were not JSON.
const (
	saidNothing      = "no answer"
	saidUsage        = "usage"
	saidDisconnected = "disconnected"
)

// A step is one command of a recorded session, with the JavaScript clusterluck's reply.
type step struct {
	section string // the heading that the command appears under
	flags   string // the flags that preceded the command
	command string
	said    string // JSON as it was printed, or one of the constants
}

// readSession reads a recorded session. A command follows "$ cli" or, within a shell, ">".
// The lines after it are its output.
func readSession(t *testing.T, name string) (steps []step) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "sessions", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	var section, flags string
	var printed strings.Builder
	end := func() {
		if len(steps) > 0 && steps[len(steps)-1].said == "" {
			steps[len(steps)-1].said = saidBy(printed.String())
		}
		printed.Reset()
	}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case strings.HasPrefix(line, "## "):
			end()
			section = line[3:]
		case strings.HasPrefix(line, "$ cli "):
			end()
			var shell bool
			flags, shell = strings.CutSuffix(line[6:], "   (interactive, pty)")
			if !shell {
				before, command := splitFlags(flags)
				steps = append(steps, step{section: section, flags: before, command: command})
			}
		case strings.HasPrefix(line, "> "):
			end()
			if command := strings.TrimSpace(line[2:]); command != "" && command != "exit" {
				steps = append(steps, step{section: section, flags: flags, command: command})
			}
		default:
			printed.WriteString(line + "\n")
		}
	}
	end()
	return steps
}

// splitFlags splits a command line before its command. All flags before it have a value.
func splitFlags(line string) (flags, command string) {
	words := strings.SplitAfter(line, " ")
	n := 0
	for n < len(words) && len(words[n]) == 3 && words[n][0] == '-' {
		n += 2
	}
	return strings.TrimSpace(strings.Join(words[:n], "")), strings.Join(words[n:], "")
}

// saidBy extracts the reply from the output of the JavaScript clusterluck.
func saidBy(printed string) string {
	switch {
	case strings.Contains(printed, "Usage: ") || strings.Contains(printed, "Commands:\n"):
		return saidUsage
	case strings.Contains(printed, "Error: Disconnected"):
		return saidDisconnected
	}
	start, end := strings.Index(printed, "{\n"), strings.LastIndex(printed, "\n}\n")
	if start < 0 || end < start {
		return saidNothing
	}
	return printed[start : end+3]
}

// A difference is a reply that differs from the recorded one.
type difference struct {
	Session  string          `json:"session"`
	Command  string          `json:"command"`
	Original json.RawMessage `json:"original"`
	Ours     json.RawMessage `json:"ours"`
	Reason   string          `json:"reason"`
}

// same reports whether two differences are equal, ignoring their reasons.
func (d difference) same(o difference) bool {
	return d.Session == o.Session && d.Command == o.Command && sameJSON(d.Original, o.Original) && sameJSON(d.Ours, o.Ours)
}

func sameJSON(a, b []byte) bool {
	var x, y bytes.Buffer
	return json.Compact(&x, a) == nil && json.Compact(&y, b) == nil && bytes.Equal(x.Bytes(), y.Bytes())
}

// value returns a reply as JSON. A placeholder becomes a JSON string.
func value(said string) json.RawMessage {
	if strings.HasPrefix(said, "{") {
		return json.RawMessage(said)
	}
	text, _ := json.Marshal(said) // encoding a string cannot fail
	return text
}
