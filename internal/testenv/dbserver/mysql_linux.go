package dbserver

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
)

// FindMySQL returns an error unless the program mysqld is MySQL's. Debian's is a link to MariaDB.
func FindMySQL() error {
	version, err := exec.Command("mysqld", "--no-defaults", "--version").Output()
	if err != nil || bytes.Contains(version, []byte("MariaDB")) {
		return errors.New("MySQL's mysqld is not first on the PATH: install conda-forge's mysql-server")
	}
	return nil
}

// InitMySQL creates a data directory.
func (s Sandbox) InitMySQL(data string, options ...string) error {
	if err := FindMySQL(); err != nil {
		return err
	}
	args := []string{"--no-defaults", "--initialize-insecure", "--datadir=" + s.Path(data)}
	return s.Run("mysqld", append(args, options...)...)
}

// MySQLArgs returns the arguments of a MySQL or MariaDB server on loopback.
func (s Sandbox) MySQLArgs(data, port string) []string {
	return []string{
		"--no-defaults", "--datadir=" + s.Path(data), "--socket=" + s.Path(data+".sock"), "--pid-file=" + s.Path(data+".pid"),
		"--bind-address=127.0.0.1", "--port=" + port, "--skip-name-resolve", "--max-connections=500",
	}
}

// MySQLSetup returns an option for a server's first start, which creates a database and the superuser admin.
func (s Sandbox) MySQLSetup(database, password string) (option string, err error) {
	const script = "CREATE DATABASE %s;\nCREATE USER admin IDENTIFIED BY '%s';\nGRANT ALL ON *.* TO admin WITH GRANT OPTION;\n"
	return "--init-file=" + s.Path("setup.sql"), s.WriteFile("setup.sql", fmt.Sprintf(script, database, password))
}
