package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/database"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/settings"
	"github.com/clusterluck/clusterluck/membership/nodeconf"
)

// DatabaseFlags select the instances of a database, in place of an address and a cookie.
type DatabaseFlags struct{ URL, File, Table string }

func (d *DatabaseFlags) define(f *pflag.FlagSet) {
	f.StringVar(&d.URL, "database", "", "`URL` of the database of replicas that have no cookie; with a password, set CLUSTERLUCK_DATABASE instead")
	f.StringVar(&d.File, "database-file", "", "`file` containing the URL of the database")
	f.StringVar(&d.Table, "database-table", database.DefaultTable, "`name` of the store's table in the database")
}

// Given reports whether the flags name a database.
func (d DatabaseFlags) Given() bool { return d.URL != "" || d.File != "" }

// checkSecrecy rejects a password in a place where others can see it.
func (d DatabaseFlags) checkSecrecy(from map[string]settings.Origin) error {
	switch {
	case database.HasPassword(d.File):
		return cli.Usagef("--database-file takes the path of a file: put a URL in CLUSTERLUCK_DATABASE")
	case database.HasPassword(d.URL) && from["database"] == settings.FromCommandLine:
		return cli.Usagef("--database exposes the password in the process list: use CLUSTERLUCK_DATABASE or --database-file")
	}
	return nil
}

func (d DatabaseFlags) source() (string, error) {
	if d.File == "" {
		return strings.TrimSpace(d.URL), nil
	}
	lines, _, err := nodeconf.ReadSecrets(d.File)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", cli.Errorf(cli.ExitNotFound, "--database-file: %w", err)
	case err != nil:
		return "", cli.Usagef("--database-file: %w", err)
	case len(lines) > 1:
		return "", cli.Usagef("--database-file: %s has %d lines, want one URL; for a SQLite file, use --database", d.File, len(lines))
	}
	return lines[0], nil
}

// redact masks the password of a database URL that the user has put in the wrong place, where a message may
// quote it.
func (e *Env) redact(message string) string {
	inputs := slices.Concat(e.Args, []string{e.Finder.Context})
	for flag, value := range e.Finder.Found {
		if flag != "database" { // no message quotes it
			inputs = append(inputs, value)
		}
	}
	if i := slices.IndexFunc(e.Args, database.ShowsPassword); i >= 0 { // a shell splits a password that has spaces
		inputs = append(inputs, strings.Join(e.Args[i:], " "))
	}
	return database.Redact(message, inputs)
}

// suggestDatabase adds advice to a failure to connect, if the only credential is the URL that programs read.
func (e *Env) suggestDatabase(err error) error {
	t := e.Target
	hasCredentials := t.Database.Given() || t.Key != "" || t.CookieFile != "" || t.Insecure
	if err == nil || hasCredentials || e.Getenv("DATABASE_URL") == "" {
		return err
	}
	return fmt.Errorf("%w; for the replicas of a database, set CLUSTERLUCK_DATABASE: the command does not read DATABASE_URL", err)
}

// AnyReplica reports whether the command connects to whichever instance of its database answers.
func (e *Env) AnyReplica() bool {
	from := e.Finder.Origins
	rank := max(from["database"].Rank(), from["database-file"].Rank())
	// A context may hold the address of another cluster, and an instance's environment only its port.
	addressed := from["hostname"].Rank() >= max(rank, 1) || from["port"] == settings.FromCommandLine
	return e.Target.Database.Given() && !addressed
}

// Destination describes the address that the command connects to.
func (e *Env) Destination() string {
	if e.AnyReplica() {
		return "any registered address"
	}
	return e.Target.Addr()
}

// guestTool starts a tool whose key is registered in the database.
func (e *Env) guestTool(ctx context.Context) (client.Tool, error) {
	source, err := e.Target.Database.source()
	if err != nil {
		return client.Tool{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.Target.Timeout)
	defer cancel()
	db, err := database.Open(ctx, source, e.Target.Database.Table)
	if err != nil {
		return client.Tool{}, err
	}
	tool, err := client.Start(ctx, client.Config{Database: db, Network: e.Network})
	if err != nil {
		db.Close()
	}
	return tool, err
}

// OrInStore calls ask, which uses [Env.Ask]. If that reaches no instance of the command's database, and so
// has sent nothing, it calls direct instead, with the context of [Env.DrainContext]. It also does so if ask
// fails with one of the errors in unanswered. It dials no instance that has declared that it has no network.
func (e *Env) OrInStore(ctx context.Context, ask func() error, direct func(context.Context, *database.DB) error, unanswered ...error) error {
	if !e.AnyReplica() {
		return ask()
	}
	if e.Links == nil { // they keep the database open after the dial has failed
		e.Links = NewLinks()
		defer func() {
			e.Links.Close(false)
			e.Links = nil
		}()
	}
	e.storeSuffices = true
	err := ask()
	e.storeSuffices = false
	switch {
	case ctx.Err() != nil:
		return err
	case errors.Is(err, client.ErrNoNetwork): // the usual way for such a service, so it needs no note
	case errors.Is(err, client.ErrNoReplica):
		e.Note("using the database directly, because %v", err)
	case slices.ContainsFunc(unanswered, func(target error) bool { return errors.Is(err, target) }):
		e.Note("using the database directly, because the replicas in reach cannot answer")
	default:
		return err
	}
	tool, err := e.Links.Tool(ctx, e)
	if err != nil {
		return err
	}
	ctx, cancel := e.DrainContext(ctx)
	defer cancel()
	return direct(ctx, tool.Database)
}
