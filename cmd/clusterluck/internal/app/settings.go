package app

import (
	"cmp"
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
)

// ReadConfig reads the config file named by --config or CLUSTERLUCK_CONFIG, or else the
// one in the user's config directory.
func (e *Env) ReadConfig() (*settings.Config, error) {
	path, must := e.ConfigPath, e.ConfigPath != ""
	if !must {
		if path = e.Getenv("CLUSTERLUCK_CONFIG"); path != "" {
			must = true
		} else if dir, err := settings.Dir(); err == nil {
			path = filepath.Join(dir, "config.json")
		}
	}
	file, err := settings.Read(path, must)
	if err != nil {
		return nil, cli.Usagef("%s", database.Redact(err.Error(), []string{path})) // no Finder has seen the path
	}
	return file, nil
}

// Accept fills the flags that the command line left out.
func (e *Env) Accept(cmd *cobra.Command) error {
	file, err := e.ReadConfig()
	if err != nil {
		return err
	}
	e.Finder = e.FinderOf(cmd, file)
	if err := Fill(&e.Finder, cmd.Flags()); err != nil {
		return err
	}
	for _, warning := range file.Unknown(cmd.Root()) {
		e.warnAtStart(cmd, file.Path+": "+warning)
	}
	for _, warning := range settings.UnknownVariables(e.Environ, cmd.Root()) {
		e.warnAtStart(cmd, warning)
	}
	e.Environ = nil // the lines of a session do not repeat the warnings
	if e.Finder.Here {
		if e.Finder.Origins["database"] == settings.FromCommandLine || e.Finder.Origins["database-file"] == settings.FromCommandLine {
			return cli.Usagef("serve cannot join the replicas of a database: only a program that calls service.Start can")
		}
		e.Target.Database = DatabaseFlags{} // a setting for the other commands must not displace the node's cookie
	}
	if err := errors.Join(e.checkColor(), e.Target.settle(e.Finder.Origins)); err != nil {
		return err
	}
	e.Started = true
	return nil
}

// warnAtStart prints a warning in the format of the command's log, if it has one.
func (e *Env) warnAtStart(cmd *cobra.Command, warning string) {
	if format := cmd.Flag("log-format"); format != nil && format.Value.String() == "json" {
		slog.New(slog.NewJSONHandler(e.Stderr, nil)).Warn(warning)
		return
	}
	e.Note("%s", warning)
}

// Fill sets the flags that the command line left out, and reconciles the flags that overlap.
func Fill(f *settings.Finder, flags *pflag.FlagSet) error {
	err := f.Fill(flags)
	if err == nil {
		err = cmp.Or(f.SplitPort(flags, "hostname"), f.SplitPort(flags, "host"),
			f.Alias(flags, "replicas", "pfactor"), f.Alias(flags, "default-weight", "rfactor"), f.Container(flags))
	}
	if err != nil {
		return cli.Usagef("%w", err)
	}
	return nil
}

// FinderOf returns the Finder that fills in the flags of cmd from the environment and the
// config file.
func (e *Env) FinderOf(cmd *cobra.Command, file *settings.Config) settings.Finder {
	sections := []string{cmd.Name()}
	for c := cmd.Parent(); c != nil && c.HasParent(); c = c.Parent() {
		sections = append(sections, c.Name())
	}
	return settings.Finder{
		Getenv: e.Getenv, Config: file, Context: cmp.Or(e.ContextName, e.Getenv(settings.EnvName("context"))),
		Sections: sections, Here: cmd.Name() == "serve",
	}
}

func (e *Env) checkColor() error {
	switch e.Color {
	case "auto", "always", "never":
		return nil
	}
	return cli.Usagef("--color %q: use auto, always or never", e.Color)
}
