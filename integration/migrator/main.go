// Migrator applies a directory of migrations with goose or golang-migrate. It has its own module, so that
// their requirements do not affect the workspace.
//
//	migrator goose|golang-migrate pgx|mysql|sqlite DSN DIR
package main

import (
	"database/sql"
	"log"
	"os"
	"strings"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/mysql"
	_ "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	_ "github.com/golang-migrate/migrate/v4/database/sqlite"
	_ "github.com/golang-migrate/migrate/v4/source/file"
	"github.com/pressly/goose/v3"
)

func main() {
	tools := map[string]func(driver, dsn, dir string) error{"goose": runGoose, "golang-migrate": runMigrate}
	if len(os.Args) != 5 || tools[os.Args[1]] == nil {
		log.Fatal("usage: migrator goose|golang-migrate DRIVER DSN DIR")
	}
	if err := tools[os.Args[1]](os.Args[2], os.Args[3], os.Args[4]); err != nil {
		log.Fatal(err)
	}
}

func runGoose(driver, dsn, dir string) error {
	if err := goose.SetDialect(driver); err != nil {
		return err
	}
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	return goose.Up(db, dir)
}

func runMigrate(driver, dsn, dir string) error {
	url := driver + "://" + dsn
	if driver == "pgx" {
		url = "pgx5" + strings.TrimPrefix(dsn, "postgres")
	}
	m, err := migrate.New("file://"+dir, url)
	if err != nil {
		return err
	}
	defer m.Close()
	return m.Up()
}
