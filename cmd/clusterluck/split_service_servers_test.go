//go:build (postgres || mysql) && linux

package main

import (
	"fmt"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
)

func TestCommandsOfASplitServiceOnPostgres(t *testing.T) {
	bin := testenv.Must(dbserver.FindPostgres())
	box, port := newDatabaseSandbox(t)
	if err := box.InitPostgres(bin, "data", databasePassword, "--auth=password"); err != nil {
		t.Fatal(err)
	}
	url := fmt.Sprintf("postgres://admin:%s@127.0.0.1:%s/postgres", databasePassword, port)
	db := startDatabase(t, box.Postgres(bin, "data", port), "pgx", url)
	operateSplitTables(t, url, func(table string) entity.Store {
		return testenv.Must(pgstore.NewTx(t.Context(), db, pgstore.Config{Table: table}))
	})
}

func TestCommandsOfASplitServiceOnMySQL(t *testing.T) {
	box, port := newDatabaseSandbox(t)
	if err := box.InitMySQL("data"); err != nil {
		t.Fatal(err)
	}
	args := append(box.MySQLArgs("data", port), "--mysqlx=off", testenv.Must(box.MySQLSetup("shop", databasePassword)))
	name := fmt.Sprintf("admin:%s@tcp(127.0.0.1:%s)/shop", databasePassword, port)
	db := startDatabase(t, box.Command("mysqld", args...), "mysql", name)
	operateSplitTables(t, name, func(table string) entity.Store {
		return testenv.Must(mysqlstore.New(t.Context(), db, mysqlstore.Config{Table: table}))
	})
}

// operateSplitTables gives each situation a table. They run in parallel, because they mostly wait.
func operateSplitTables(t *testing.T, url string, open func(table string) entity.Store) {
	for name, situation := range splitSituations {
		store := open(name)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDesk(t, url)
			d.env["CLUSTERLUCK_DATABASE_TABLE"] = name
			d.operateSplit(store, situation)
		})
	}
}
