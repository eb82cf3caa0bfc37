package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring/compat"
)

// ParseScheme parses "NAME" or "NAME:OPTION=VALUE,...". For "ring", it returns the zero
// Options.
func ParseScheme(spec string) (o compat.Options, err error) {
	name, list, hasOptions := strings.Cut(spec, ":")
	if name == "ring" {
		if hasOptions {
			err = errors.New("configure the ring with --layout, --points and --probes")
		}
		return o, err
	}
	if o.Scheme, err = compat.ParseScheme(name); err != nil {
		return o, fmt.Errorf("unknown scheme %q; use ring or one of %s", name, strings.Trim(fmt.Sprint(compat.Schemes()), "[]"))
	}
	if hasOptions {
		seen := map[string]bool{}
		for option := range strings.SplitSeq(list, ",") {
			key, value, _ := strings.Cut(option, "=")
			if seen[key] {
				return o, fmt.Errorf("option %s is given twice", key)
			}
			seen[key] = true
			if err := setOption(&o, key, value); err != nil {
				return o, fmt.Errorf("option %q: %w", option, err)
			}
		}
	}
	_, err = compat.New(o)
	return o, err
}

// schemeOptions lists the options of the schemes that have any.
var schemeOptions = map[compat.Scheme][]string{
	compat.Twemproxy:    {"hash", "tag"},
	compat.Spymemcached: {"weighted"},
	compat.RingHash:     {"min-size", "max-size"},
	compat.Groupcache:   {"points"},
	compat.Stathat:      {"points"},
	compat.BuraksezerV0: {"partitions", "points", "load"},
	compat.BuraksezerV1: {"partitions", "points", "load"},
}

func setOption(o *compat.Options, key, value string) (err error) {
	if known := schemeOptions[o.Scheme]; known == nil {
		return fmt.Errorf("%v has no options", o.Scheme)
	} else if !slices.Contains(known, key) {
		return fmt.Errorf("%v has only %s", o.Scheme, strings.Join(known, " and "))
	}
	switch key {
	case "hash":
		if o.Hash.UnmarshalText([]byte(value)) != nil {
			return errors.New("use fnv1a_64 or md5")
		}
	case "tag":
		if o.Tag = value; len(value) != 2 {
			return errors.New("use two characters, such as {}")
		}
	case "weighted":
		if o.Weighted, err = strconv.ParseBool(cmp.Or(value, "true")); err != nil {
			return errors.New("use true or false")
		}
	case "load":
		if o.Load, err = strconv.ParseFloat(value, 64); err != nil || o.Load <= 0 {
			return errors.New("use a positive number, such as 1.25")
		}
	default:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 {
			return errors.New("use a positive number")
		}
		*map[string]*int{"points": &o.Points, "partitions": &o.Partitions, "min-size": &o.MinSize, "max-size": &o.MaxSize}[key] = n
	}
	return nil
}
