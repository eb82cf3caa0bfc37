package access

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/transport"
)

// NewCookieCommand returns the command cookie.
func NewCookieCommand(e *app.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cookie",
		Short: "generate, derive and rotate cookies",
		Long: `A cookie is the shared secret that authenticates the nodes of a cluster. Only new and derive
print a cookie. All other output identifies a cookie by its ID, which does not reveal it.`,
		Example: "  clusterluck cookie new --file cookie\n  clusterluck cookie derive --role observer --file observer.cookie",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return cli.Usagef("missing subcommand: new, derive or rotate") },
	}
	cmd.AddCommand(newCookieNewCommand(e), newCookieDeriveCommand(e), newCookieRotateCommand(e))
	return cmd
}

func newCookieNewCommand(e *app.Env) *cobra.Command {
	file := ""
	cmd := &cobra.Command{
		Use:     "new",
		Short:   "generate a cookie and print it, or write it to a private file",
		Example: "  clusterluck cookie new --file cookie",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return giveCookie(e, transport.NewCookie(), file) },
	}
	cmd.Flags().StringVar(&file, "file", "", "`file` to create; it must not already exist")
	return cmd
}

func newCookieDeriveCommand(e *app.Env) *cobra.Command {
	file, role := "", ""
	cmd := &cobra.Command{
		Use:   "derive --role observer|admin",
		Short: "derive an observer or admin cookie for a client",
		Long: `derive creates a client cookie from the cluster's cookie. An observer has read-only access. An
admin can also change the ring and call GenServers. A derived cookie cannot run a node, and does
not reveal the cluster's cookie. Derive it again after rotating the cluster's cookie.`,
		Example: "  clusterluck cookie derive --role observer --file observer.cookie",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			roles := map[string]transport.Role{"observer": transport.RoleObserver, "admin": transport.RoleAdmin}
			r, ok := roles[role]
			if !ok {
				return cli.Usagef("--role %q: use observer or admin", role)
			}
			cookie, err := e.Target.Cookie()
			if err != nil {
				return err
			}
			derived, err := transport.DeriveCookie(cookie, r)
			if err != nil {
				return cli.Usagef("%w", err)
			}
			return giveCookie(e, derived, file)
		},
	}
	cmd.Flags().StringVar(&role, "role", "", "role of the derived cookie: observer or admin")
	cmd.Flags().StringVar(&file, "file", "", "`file` to create; it must not already exist")
	return cmd
}

// giveCookie prints a cookie, or writes it to a new file and prints its ID.
func giveCookie(e *app.Env, cookie, file string) error {
	if file == "" {
		_, err := fmt.Fprintln(e.Stdout, cookie)
		return err
	}
	if err := app.WriteNew(file, cookie+"\n"); errors.Is(err, fs.ErrExist) {
		return cli.Usagef("%s exists and may contain a cookie that is in use; specify another file", file)
	} else if err != nil {
		return fmt.Errorf("cookie: %w", err)
	}
	id, err := transport.CookieID(cookie)
	if err == nil {
		e.Note("wrote cookie %s to %s", id, file)
	}
	return err
}
