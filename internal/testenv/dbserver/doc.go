// Package dbserver starts private PostgreSQL and MySQL servers for tests and benchmarks, on Linux. It imports no
// driver, so its callers supply the probe that tells when a server is ready.
package dbserver
