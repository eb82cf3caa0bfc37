package settings

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrNoContext reports a context that the config file does not have.
var ErrNoContext = errors.New("no such context")

// Contexts returns the names of the contexts, sorted.
func (c *Config) Contexts() ([]string, error) {
	all, err := c.top.object(contextsKey)
	if err != nil {
		return nil, fmt.Errorf("config file %s: %w", c.Path, err)
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// Context returns the flag values of a context by flag name, in command-line form.
func (c *Config) Context(name string) (map[string]string, error) {
	all, err := c.top.object(contextsKey)
	if err != nil {
		return nil, fmt.Errorf("config file %s: %w", c.Path, err)
	}
	if _, ok := all[name]; !ok {
		return nil, fmt.Errorf("%q in %s: %w", name, c.Path, ErrNoContext)
	}
	values, err := all.object(name)
	if err != nil {
		return nil, fmt.Errorf("config file %s: %w", c.Path, err)
	}
	plains := make(map[string]string, len(values))
	for flag, raw := range values {
		plains[flag] = plain(raw)
	}
	return plains, nil
}

// SetContext adds or replaces a context in memory. Use [Config.Encode] to save the change.
func (c *Config) SetContext(name string, values map[string]string) error {
	return c.editContexts(func(all object) error {
		raw, err := json.Marshal(values)
		all[name] = raw
		return err
	})
}

// RemoveContext removes a context. If it was the current one, no context is current
// afterward.
func (c *Config) RemoveContext(name string) error {
	err := c.editContexts(func(all object) error {
		if _, ok := all[name]; !ok {
			return fmt.Errorf("%q: %w", name, ErrNoContext)
		}
		delete(all, name)
		return nil
	})
	if err == nil && c.Current() == name {
		delete(c.top, contextKey)
	}
	return err
}

// UseContext makes the named context the current one.
func (c *Config) UseContext(name string) error {
	if _, err := c.Context(name); err != nil {
		return err
	}
	raw, err := json.Marshal(name)
	c.top[contextKey] = raw
	return err
}

func (c *Config) editContexts(edit func(all object) error) error {
	all, err := c.top.object(contextsKey)
	if err == nil {
		err = edit(all)
	}
	if err != nil {
		return fmt.Errorf("config file %s: %w", c.Path, err)
	}
	c.top[contextsKey], err = json.Marshal(all)
	return err
}

// Encode returns the contents of the file. Unknown keys are preserved.
func (c *Config) Encode() ([]byte, error) {
	data, err := json.MarshalIndent(c.top, "", "  ")
	return append(data, '\n'), err
}
