package entity

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/internal/testenv/dbserver"
)

// startPostgres runs a server with the default durability on loopback, with its data in dir.
func startPostgres(dir string) (*dbServer, error) {
	bin, err := dbserver.FindPostgres()
	if err != nil {
		return nil, errNoPostgres
	}
	box, err := dbserver.NewSandbox(dir)
	if err != nil {
		return nil, err
	}
	password := rand.Text()
	if err := box.InitPostgres(bin, "data", password, "--auth=password"); err != nil {
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	cmd := box.Postgres(bin, "data", port, "--max_connections=400", "--shared_buffers=512MB", "--max_wal_size=4GB")
	return startServer(cmd, "pgx", fmt.Sprintf("postgres://admin:%s@127.0.0.1:%s/postgres?sslmode=disable", password, port))
}

// startServer runs cmd, and waits until the driver can connect to url.
func startServer(cmd *exec.Cmd, driver, url string) (*dbServer, error) {
	db, err := sql.Open(driver, url)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	p, err := dbserver.Start(cmd, db.PingContext)
	if err != nil {
		return nil, err
	}
	return &dbServer{url: url, cpu: func() time.Duration { return treeCPU(cmd.Process.Pid) }, stop: p.Kill}, nil
}

// treeCPU returns the CPU time of a process and its children, including those that have exited.
func treeCPU(pid int) time.Duration {
	total, _ := measure.OfProcess(pid)
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		stat, _ := os.ReadFile(path)
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:])) // from field 3 of proc(5)
		if len(fields) < 15 {
			continue
		}
		id, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if id == pid {
			user, _ := strconv.Atoi(fields[13])
			system, _ := strconv.Atoi(fields[14])
			total += time.Duration(user+system) * 10 * time.Millisecond
		} else if fields[1] == strconv.Itoa(pid) {
			t, _ := measure.OfProcess(id)
			total += t
		}
	}
	return total
}
