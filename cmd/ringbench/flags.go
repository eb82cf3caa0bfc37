package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
)

// Annotations of flags, which [env.configure] reads.
const (
	// annotateOwn marks a flag whose meaning differs between commands, so global
	// settings do not apply to it.
	annotateOwn = "ringbench_own"
	// annotateWith names another flag without which this flag has no effect.
	annotateWith = "ringbench_with"
	// annotateInstead names the flags that are mutually exclusive with this flag.
	annotateInstead = "ringbench_instead"
)

// annotate sets an annotation on the named flags, which must exist.
func annotate(cmd *cobra.Command, annotation, value string, names ...string) {
	for _, name := range names {
		_ = cmd.Flags().SetAnnotation(name, annotation, strings.Fields(value))
	}
}

// A checkedValue validates a flag as soon as it is set, while the origin of the
// value is still known for the error message.
type checkedValue struct {
	pflag.Value
	read func(text string) (string, error) // validates text, and converts it to the syntax of Value
}

// Set validates text and sets the underlying value.
func (c *checkedValue) Set(text string) error {
	plain, err := c.read(text)
	if err != nil {
		return err
	}
	return c.Value.Set(plain)
}

// check makes a flag validate and convert its values with read.
func check(flags *pflag.FlagSet, name string, read func(text string) (string, error)) {
	f := flags.Lookup(name)
	f.Value = &checkedValue{f.Value, read}
}

// checkRange restricts an integer flag to the range from least to most.
func checkRange(flags *pflag.FlagSet, name string, least, most int) {
	check(flags, name, func(text string) (string, error) {
		plain, err := wholeNumber(text)
		if err != nil {
			return "", err
		}
		if n, err := strconv.Atoi(plain); err != nil || n < least || n > most {
			return "", fmt.Errorf("use %s", rangeText(least, most))
		}
		return plain, nil
	})
}

func rangeText(least, most int) string {
	if most == math.MaxInt {
		return fmt.Sprintf("%d or more", least)
	}
	return fmt.Sprintf("%d to %d", least, most)
}

// checkNumbers restricts a flag to a comma-separated list of counts up to most.
func checkNumbers(flags *pflag.FlagSet, name string, most int64) {
	check(flags, name, func(text string) (string, error) {
		_, err := numbers(strings.Split(text, ","), most)
		return text, err
	})
}

// checkNumber restricts a flag to a single count up to most.
func checkNumber(flags *pflag.FlagSet, name string, most int64) {
	check(flags, name, func(text string) (string, error) {
		_, err := numbers([]string{text}, most)
		return text, err
	})
}

// checkChoice restricts a flag to one of choices.
func checkChoice(flags *pflag.FlagSet, name string, choices ...string) {
	check(flags, name, func(text string) (string, error) {
		if !slices.Contains(choices, text) {
			return "", fmt.Errorf("use %s", orList(choices))
		}
		return text, nil
	})
}

// checkFloat restricts a flag to the numbers that ok accepts. Use describes them in
// the error message.
func checkFloat(flags *pflag.FlagSet, name, use string, ok func(v float64) bool) {
	check(flags, name, func(text string) (string, error) {
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return "", errors.New("not a number; use " + use)
		}
		if !ok(v) {
			return "", errors.New("use " + use)
		}
		return text, nil
	})
}

// checkDuration restricts a flag to durations no shorter than least.
func checkDuration(flags *pflag.FlagSet, name string, least time.Duration) {
	check(flags, name, func(text string) (string, error) {
		plain, err := duration(text)
		if err != nil {
			return "", err
		}
		if d, err := time.ParseDuration(plain); err == nil && d < least {
			return "", fmt.Errorf("use %v or more", least)
		}
		return plain, nil
	})
}

// orList joins words as "a, b or c".
func orList(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// plainValues gives numeric, duration and Boolean flags readable error messages,
// and lets integer flags accept forms such as 1e3 and 10k.
func plainValues(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(*checkedValue); done {
			return
		}
		switch f.Value.Type() {
		case "int":
			check(flags, f.Name, intNumber)
		case "uint64":
			check(flags, f.Name, uint64Number)
		case "float64":
			checkFloat(flags, f.Name, "a number such as 1.25", func(float64) bool { return true })
		case "duration":
			check(flags, f.Name, duration)
		case "bool":
			check(flags, f.Name, func(text string) (string, error) {
				if _, err := strconv.ParseBool(text); err != nil {
					return "", errors.New("use true or false")
				}
				return text, nil
			})
		}
	})
}

// wholeNumber converts a count such as 10k to digits. It returns a plain integer
// unchanged, because a seed may use all 64 bits and a count may not. The command
// checks the range.
func wholeNumber(text string) (string, error) {
	if _, err := strconv.Atoi(text); err == nil {
		return text, nil
	}
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		return text, nil
	}
	n, err := keys.ParseSize(text)
	return strconv.FormatInt(n, 10), err
}

// intNumber is like wholeNumber, for a flag of type int.
func intNumber(text string) (string, error) {
	plain, err := wholeNumber(text)
	if err != nil {
		return "", err
	}
	if _, err := strconv.Atoi(plain); err != nil {
		return "", fmt.Errorf("use a number from 0 to %d", math.MaxInt)
	}
	return plain, nil
}

// uint64Number is like wholeNumber, for a flag of type uint64.
func uint64Number(text string) (string, error) {
	if strings.HasPrefix(text, "-") {
		return "", fmt.Errorf("use a whole number from 0 to %d", uint64(math.MaxUint64))
	}
	return wholeNumber(text)
}

func duration(text string) (string, error) {
	if _, err := time.ParseDuration(text); err != nil {
		return "", errors.New("invalid duration; use a value such as 700ms, 5s or 2m")
	}
	return text, nil
}

// flagError turns an error of the flag parser into a usage error.
func flagError(cmd *cobra.Command, err error) error {
	return cli.Usagef("%w", explainOutputFlag(cmd, err))
}

// valueError rewrites the error for an invalid flag value, omitting the wording of pflag.
func valueError(bad *pflag.InvalidValueError) error {
	value := strconv.Quote(bad.GetValue())
	why := strings.TrimPrefix(bad.Unwrap().Error(), value+": ")
	if strings.Trim(bad.GetValue(), "-.0123456789") == "" && bad.GetValue() != "" {
		value = bad.GetValue()
	}
	return fmt.Errorf("--%s %s: %s", bad.GetFlag().Name, value, why)
}

// A formatFlag is the --output flag of a command that also has a Boolean flag for
// each format, such as --json.
type formatFlag struct {
	flags  *pflag.FlagSet
	format string
}

// String returns the format.
func (f *formatFlag) String() string { return f.format }

// Type returns the name of the value's type in the help text.
func (f *formatFlag) Type() string { return "string" }

// Set also turns on the format's Boolean flag, without marking that flag as
// changed.
func (f *formatFlag) Set(format string) error {
	f.format = format
	if short := f.flags.Lookup(format); short != nil {
		return short.Value.Set("true")
	}
	return nil
}

// addOutput defines --output, which is mutually exclusive with the formats' Boolean
// flags.
func addOutput(cmd *cobra.Command, formats ...string) {
	flags := cmd.Flags()
	choices := append([]string{"table"}, formats...)
	flags.Var(&formatFlag{flags, "table"}, "output", "output format: "+orList(choices))
	checkChoice(flags, "output", choices...)
	all := append([]string{"output"}, formats...)
	cmd.MarkFlagsMutuallyExclusive(all...)
	annotate(cmd, annotateInstead, strings.Join(all, " "), all...)
}
