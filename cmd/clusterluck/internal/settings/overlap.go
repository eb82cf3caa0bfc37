package settings

import (
	"cmp"
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/pflag"
)

// The sources of a value, in ascending order of precedence. An [Origin] cannot order them,
// because it is the same for a section of a file and its top level.
const (
	levelDefault = iota
	levelContext
	levelFile
	levelSection
	levelEnvironment
	levelCommandLine
)

// Alias makes two filled flags one setting: both get the value with the higher precedence.
// Different values from one source are an error. Alias does nothing if flags lacks either name.
func (f *Finder) Alias(flags *pflag.FlagSet, name, alias string) error {
	a, b := flags.Lookup(name), flags.Lookup(alias)
	if a == nil || b == nil {
		return nil
	}
	if f.levels[name] < f.levels[alias] {
		a, b = b, a
	}
	return f.imply(flags, a, b, a.Value.String())
}

// SplitPort moves the port of a filled flag with the value HOST:PORT to the flag "port", unless
// that has a value with a higher precedence. Different ports from one source are an error.
// SplitPort does nothing if flags lacks the name, or if the value has no port.
func (f *Finder) SplitPort(flags *pflag.FlagSet, name string) error {
	flag := flags.Lookup(name)
	if flag == nil {
		return nil
	}
	host, port, err := net.SplitHostPort(flag.Value.String())
	if err != nil {
		return nil
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || host == "" {
		return fmt.Errorf("invalid %s: want HOST or HOST:PORT, such as 10.0.0.7:7022 or [::1]:7022", f.describe(flag))
	}
	return cmp.Or(f.imply(flags, flag, flags.Lookup("port"), strconv.FormatUint(n, 10)), flag.Value.Set(host))
}

// imply gives the flag to a value that follows from the flag from, with the precedence of from.
func (f *Finder) imply(flags *pflag.FlagSet, from, to *pflag.Flag, value string) error {
	switch level := f.levels[from.Name]; {
	case level > f.levels[to.Name]:
		return f.set(flags, to, value, f.Origins[from.Name], level)
	case level == f.levels[to.Name] && value != to.Value.String():
		return fmt.Errorf("%s conflicts with %s: set only one of them", f.describe(from), f.describe(to))
	}
	return nil
}

// describe returns a flag and its value as their source spells them.
func (f *Finder) describe(flag *pflag.Flag) string {
	switch f.levels[flag.Name] {
	case levelCommandLine:
		return fmt.Sprintf("--%s %.300s", flag.Name, flag.Value)
	case levelEnvironment:
		return fmt.Sprintf("%s=%.300s", f.Origins[flag.Name], flag.Value)
	}
	return fmt.Sprintf("%q: %.300s in %s", flag.Name, flag.Value, f.Origins[flag.Name])
}
