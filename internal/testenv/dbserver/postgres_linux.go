package dbserver

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
)

// FindPostgres returns the directory of PostgreSQL's server programs: those on the PATH, or else Debian's.
func FindPostgres() (bin string, err error) {
	if path, err := exec.LookPath("initdb"); err == nil {
		path, err = filepath.EvalSymlinks(path) // the PATH may have links to only some programs
		return filepath.Dir(path), err
	}
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(paths) == 0 {
		return "", errors.New("initdb is missing: install the Debian package postgresql")
	}
	return filepath.Dir(paths[len(paths)-1]), nil
}

// InitPostgres creates a data directory with the superuser admin. The options of initdb must include --auth.
func (s Sandbox) InitPostgres(bin, data, password string, options ...string) error {
	if err := s.WriteFile("password", password); err != nil {
		return err
	}
	args := []string{"-D", data, "-U", "admin", "--pwfile=password", "--encoding=UTF8", "--no-locale"}
	return s.Run(filepath.Join(bin, "initdb"), append(args, options...)...)
}

// Postgres returns the command of a server, by default on loopback. Killing it also ends its backends,
// without a checkpoint.
func (s Sandbox) Postgres(bin, data, port string, options ...string) *exec.Cmd {
	args := []string{"-D", data, "-h", "127.0.0.1", "-p", port, "-k", ""}
	cmd := s.Command(filepath.Join(bin, "postgres"), append(args, options...)...)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGQUIT
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	return cmd
}

// PgBouncer returns the command of a transaction pooler on loopback, for the user admin of the server at serverPort.
func (s Sandbox) PgBouncer(port, serverPort, password string) (*exec.Cmd, error) {
	const config = `[databases]
postgres = host=127.0.0.1 port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users
pool_mode = transaction
`
	if err := s.WriteFile("pgbouncer.ini", fmt.Sprintf(config, serverPort, port)); err != nil {
		return nil, err
	}
	if err := s.WriteFile("users", fmt.Sprintf("%q %q\n", "admin", password)); err != nil {
		return nil, err
	}
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program = "/usr/sbin/pgbouncer" // Debian's, which only root has on its PATH
	}
	return s.Command(program, "pgbouncer.ini"), nil
}
