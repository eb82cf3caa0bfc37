package serve

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
	"github.com/clusterluck/clusterluck/membership/service"
)

var updateReference = flag.Bool("update-reference", false, "rewrite the table in docs/reference/settings.md")

const (
	referencePage = "../../../../../docs/reference/settings.md"
	tableBegin    = "<!-- settings: begin, generated, do not edit -->\n\n"
	tableEnd      = "\n<!-- settings: end -->\n"
)

// A setting is a row of the reference table.
type setting struct {
	name  string // of the flag, from which that of the variable follows
	field string // its path in service.Config; empty if there is none

	// These replace the flag's help and default. They are set if serve has no such flag, or if its help
	// is written for the other commands.
	meaning, unset string
}

var nodeSettings = []setting{
	{name: "id", field: "Node.ID"},
	{name: "instance", field: "Node.ID", meaning: "node ID, if --id is not set"},
	{name: "zone", field: "Node.Zone"},
	{name: "weight", field: "Node.Weight"},
	{name: "data-dir", field: "Node.Dir"},
	{name: "store"},

	{name: "host", field: "Node.Addr"},
	{name: "hostname", field: "Node.Addr", meaning: "host[:port] to listen on, if --host is not set"},
	{name: "port", field: "Node.Addr", meaning: "port to listen on, if the host has none"},
	{name: "advertise", field: "Node.Advertise"},
	{name: "meet", field: "Node.Join"},
	{name: "no-relay", field: "Node.NoRelay"},
	{name: "no-network", field: "NoNetwork", meaning: "the instances of a database cannot connect to each other", unset: "false"},

	{name: "cookie-file", field: "Node.Cookie"},
	{name: "key", field: "Node.Cookie"},
	{name: "allow-weak-cookie", field: "Node.AllowWeakCookie"},
	{name: "insecure", field: "Node.Insecure"},
	{name: "tls-ca", field: "Node.TLS"},
	{name: "tls-cert", field: "Node.TLS"},
	{name: "tls-key", field: "Node.TLS"},

	{name: "ring", field: "Node.Ring"},
	{name: "layout", field: "Node.Layout.Rule"},
	{name: "replicas", field: "Node.Layout.Copies"},
	{name: "pfactor", field: "Node.Layout.Copies"},
	{name: "default-weight", field: "Node.Layout.Weight"},
	{name: "rfactor", field: "Node.Layout.Weight"},
	{name: "min-members", field: "Node.MinMembers"},

	{name: "evict-after", field: "Node.Eviction.After"},
	{name: "evict-side", field: "Node.Eviction.Side"},
	{name: "evict-quorum", field: "Node.Eviction.Quorum"},
	{name: "readmit", field: "Node.Eviction.Readmit"},
	{name: "forget-after", field: "Node.ForgetAfter"},

	{name: "leave-on-exit", field: "Leave"},
	{
		name: "shutdown-delay", field: "ShutdownDelay", unset: "5s, or 0 if HTTP is on loopback or off",
		meaning: "time for which a service keeps serving after its readiness probe begins to fail; 0 in the variable disables it",
	},
	{name: "drain-timeout", field: "DrainTimeout", meaning: "time limit for the handoff of entities", unset: "1m plus the longest `Kind.Timeout`"},

	{name: "http", field: "HTTP"},
	{name: "http-token-file", field: "Token", unset: "none; serve generates a token at each start if it needs one"},
	{name: "log-format", field: "Node.Logger"},
	{name: "container"},
}

func TestReferenceListsEverySetting(t *testing.T) {
	testenv.NewHome(t).Use(t)
	check := func(name string) {
		if !slices.ContainsFunc(nodeSettings, func(s setting) bool { return s.name == name }) {
			t.Errorf("nodeSettings has no row for %s", name)
		}
	}

	own := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	new(serveFlags).register(own)
	own.VisitAll(func(f *pflag.Flag) { check(f.Name) })

	// Package service also reads global flags, and variables that have no flag.
	lookup := func(name string) string {
		check(name)
		return ""
	}
	if _, err := service.FromFlags(lookup, io.Discard); err != nil {
		t.Fatal(err)
	}
}

func TestReferenceNamesFieldsThatExist(t *testing.T) {
	for _, s := range nodeSettings {
		typ := reflect.TypeFor[service.Config]()
		for name := range strings.FieldsFuncSeq(s.field, func(r rune) bool { return r == '.' }) {
			field, ok := typ.FieldByName(name)
			if !ok {
				t.Fatalf("%s: service.Config has no field %s", s.name, s.field)
			}
			typ = field.Type
		}
	}
}

func TestReferenceMatchesTheFlags(t *testing.T) {
	testenv.NewHome(t).Use(t)
	_, flags, err := configOf(io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	want := "| variable | flag | Go field | default | meaning |\n|---|---|---|---|---|\n"
	for _, s := range nodeSettings {
		f := flags.Lookup(s.name)
		if f == nil && s.meaning == "" {
			t.Fatalf("serve has no flag --%s", s.name)
		}
		want += s.row(f)
	}

	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), tableBegin)
	got, after, ok := strings.Cut(rest, tableEnd)
	switch {
	case !ok:
		t.Errorf("%s lacks the comments around its table", referencePage)
	case *updateReference:
		if err := os.WriteFile(referencePage, []byte(before+tableBegin+want+tableEnd+after), 0o666); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Errorf("%s is out of date; run this test with -update-reference. Its table should be:\n%s", referencePage, want)
	}
}

var (
	defaultInHelp = regexp.MustCompile(` \(default:? (.*)\)$`)
	flagInHelp    = regexp.MustCompile(`--[a-z-]+`)
)

// row returns the setting's line of the table. f is its flag, or nil.
func (s setting) row(f *pflag.Flag) string {
	var name, help, unset string
	if f != nil {
		name = "--" + f.Name
		_, help = pflag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "0", "[]"}, f.DefValue) {
			unset = f.DefValue
		}
	}

	// A default that is not a constant is described at the end of the help.
	if m := defaultInHelp.FindStringSubmatch(help); m != nil {
		help = strings.TrimSuffix(help, m[0])
		unset = m[1]
	}

	return fmt.Sprintf("| %s | %s | %s | %s | %s |\n",
		code(nodeconf.EnvName(s.name)), code(name), code(s.field),
		flagInHelp.ReplaceAllStringFunc(cmp.Or(s.unset, unset, "none"), code),
		flagInHelp.ReplaceAllStringFunc(cmp.Or(s.meaning, help), code))
}

// code returns text as a code span, or a dash if it is empty.
func code(text string) string {
	if text == "" {
		return "-"
	}
	return "`" + text + "`"
}
