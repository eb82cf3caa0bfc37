package access

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/client"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

func newCookieRotateCommand(e *app.Env) *cobra.Command {
	var yes *bool
	format := new(cli.Format)
	cmd := &cobra.Command{
		Use:   "rotate [FILE|ID]",
		Short: "rotate the cluster's cookie, or show the progress of a rotation",
		Long: `rotate switches all members to a new cookie without a restart. First add the new cookie as a
line in every node's cookie file, and reload the file with SIGHUP. rotate then makes all members
use the new cookie, and finally retires the old ones. It refuses any step that would lock a member
out, and lists the members that are behind. To resume an interrupted rotation, run it again with
the new cookie in --cookie-file, because members may already reject the old one. The cookie itself
is never sent.

Without an argument, rotate lists the IDs of the cookies that the members have.`,
		Example: "  clusterluck cookie new --file new.cookie\n  clusterluck cookie rotate new.cookie",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.AskUntimed(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				r := rotation{Env: e, o: c.Operator, out: e.Stdout}
				show := func() error {
					cookies, err := r.cookies(ctx)
					if err != nil {
						return err
					}
					return format.Answer(e.Stdout, cookies, func(w io.Writer) error { return writeCookies(w, cookies) })
				}
				if len(args) == 0 {
					return show()
				}
				var err error
				if r.id, err = cookieID(args[0]); err != nil {
					return err
				}
				if *format == cli.Table {
					return r.run(ctx, *yes)
				}
				r.out = e.Stderr // stdout is reserved for machine-readable output
				if err := r.run(ctx, *yes); err != nil {
					return err
				}
				return show()
			})
		},
		ValidArgsFunction: app.CompleteFile,
	}
	yes = app.YesFlag(cmd.Flags())
	format.Flag(cmd.Flags(), cli.Table)
	return cmd
}

// cookieID returns the ID of the cookie in the file named text. If there is no such file
// and text has the length of an ID, it returns text.
func cookieID(text string) (string, error) {
	if _, err := os.Stat(text); err != nil && len(text) == 16 {
		return text, nil
	}
	cookie, err := app.ReadCookie(text)
	if err != nil {
		return "", err
	}
	id, err := transport.CookieID(cookie)
	if err != nil {
		return "", cli.Usagef("%s: %w", text, err)
	}
	return id, nil
}

func writeCookies(w io.Writer, cookies []membership.Cookie) error {
	grid := cli.NewGrid("COOKIE", "PHASE", "BEHIND")
	for _, c := range cookies {
		grid.Row(cli.Safe(c.ID), string(c.Phase), report.List(c.Behind))
	}
	_, err := grid.WriteTo(w)
	return err
}

// A rotation switches all members to the cookie with the given ID.
type rotation struct {
	*app.Env
	out io.Writer // receives progress messages
	o   membership.Operator
	id  string
}

// cookies fetches the cookies of all members. That takes several seconds if a member is
// unresponsive.
func (r rotation) cookies(ctx context.Context) ([]membership.Cookie, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Target.Timeout)
	defer cancel()
	return r.o.Cookies(ctx)
}

func (r rotation) run(ctx context.Context, yes bool) error {
	cookies, err := r.cookies(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(cookies, func(c membership.Cookie) bool { return c.ID == r.id })
	switch {
	case i < 0:
		return cli.Errorf(cli.ExitNotFound, "no member has cookie %s: add it to every member's cookie file, and reload with SIGHUP", r.id)
	case cookies[i].Phase == membership.CookieDropped:
		return cli.Errorf(cli.ExitFailed, "cookie %s was retired and cannot be reused; generate a new one", r.id)
	case cookies[i].Phase == membership.CookieAccepted && len(cookies[i].Behind) > 0:
		return cli.Errorf(cli.ExitDegraded, "nothing was changed: cookie %s is not accepted by %s yet", r.id, report.List(cookies[i].Behind))
	}
	if err := r.Confirm(ctx, yes, fmt.Sprintf("switch all members to cookie %s and retire all other cookies", r.id)); err != nil {
		return err
	}
	if cookies[i].Phase == membership.CookieAccepted {
		if err := r.step(ctx, r.id, membership.CookieUsed); err != nil {
			return err
		}
	}
	if err := r.follow(ctx, r.id); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "cookie %s is used by all members\n", r.id)
	for _, c := range cookies {
		if c.ID == r.id {
			continue
		}
		if c.Phase != membership.CookieDropped {
			if err := r.step(ctx, c.ID, membership.CookieDropped); err != nil {
				return err
			}
		}
		if err := r.follow(ctx, c.ID); err != nil {
			return err
		}
		fmt.Fprintf(r.out, "cookie %s is retired\n", c.ID)
	}
	r.Note("replace the old cookie with the new one in all cookie files, including the one on this machine")
	return nil
}

func (r rotation) step(ctx context.Context, id string, to membership.CookiePhase) error {
	ctx, cancel := context.WithTimeout(ctx, r.Target.Timeout)
	defer cancel()
	err := r.o.RotateCookie(ctx, id, to)
	if errors.Is(err, membership.ErrBehind) {
		return cli.Errorf(cli.ExitDegraded, "%w", app.RemoteError(err))
	}
	return err
}

// follow waits until every member has applied the current phase of a cookie.
func (r rotation) follow(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, r.Target.Timeout)
	defer cancel()
	for behind := []string(nil); ; {
		cookies, err := r.cookies(ctx)
		if err == nil {
			i := slices.IndexFunc(cookies, func(c membership.Cookie) bool { return c.ID == id })
			if i < 0 || len(cookies[i].Behind) == 0 {
				return nil
			}
			behind = cookies[i].Behind
			err = cli.Wait(ctx, app.PollInterval)
		}
		if err != nil && len(behind) > 0 {
			return cli.Errorf(cli.ExitTimeout, "cookie %s: timed out waiting for %s; run the command again with the new cookie in --cookie-file", id, report.List(behind))
		}
		if err != nil {
			return err
		}
	}
}
