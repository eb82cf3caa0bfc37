package entity

import (
	"crypto/rand"
	"fmt"

	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
)

// startMySQL runs a server on loopback, with its data in dir. It has the default durability, which
// includes the binary log.
func startMySQL(dir string) (*dbServer, error) {
	if dbserver.FindMySQL() != nil {
		return nil, errNoMySQL
	}
	box, err := dbserver.NewSandbox(dir)
	if err != nil {
		return nil, err
	}
	const redoLog = "--innodb-redo-log-capacity=1G"
	if err := box.InitMySQL("data", redoLog); err != nil {
		return nil, err
	}
	password := rand.Text()
	setup, err := box.MySQLSetup("bench", password)
	if err != nil {
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	cmd := box.Command("mysqld", append(box.MySQLArgs("data", port), setup, redoLog, "--mysqlx=0", "--innodb-buffer-pool-size=512M")...)
	return startServer(cmd, "mysql", fmt.Sprintf("admin:%s@tcp(127.0.0.1:%s)/bench?interpolateParams=true", password, port))
}
