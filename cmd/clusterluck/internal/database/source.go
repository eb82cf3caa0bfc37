package database

import (
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// The parsers of the drivers quote their input, and a mistyped password can end up in any field. No error
// in this file therefore includes either.
var (
	errForm = errors.New("invalid database URL: want postgres://USER:PASSWORD@HOST/NAME, mysql://USER:PASSWORD@HOST/NAME, " +
		"sqlite:FILE, or the data source name of the program's driver")
	errQuoted   = errors.New("invalid database URL: remove the quotation marks around it")
	errEscaping = errors.New("invalid database URL: check its port, and percent-encode any of @ / ? # % and space in its password")
	errPostgres = errors.New("invalid PostgreSQL URL: check its quoting, its parameters, the files that they name, and the PG environment variables")
	errMySQL    = errors.New("invalid MySQL URL: it must name a database, and have only parameters of go-sql-driver/mysql, such as tls=true")
	errNamedTLS = errors.New("invalid MySQL URL: its tls or serverPubKey has a name that only the program has registered; " +
		"use tls=true, and for a private CA set SSL_CERT_FILE to its certificate, or add that to the system's roots")
	errNoFile = errors.New("the SQLite file of the database URL does not exist")
)

var (
	schemePattern  = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+]*)://`)
	keywordPattern = regexp.MustCompile(`^[a-z_]+\s*=`)

	// mysqlNamePattern matches the start of the address in a data source name of MySQL.
	mysqlNamePattern = regexp.MustCompile(`@(\w*\(|(tcp[46]?|unix)?/)`)

	// drivePattern matches the path of a URL that names a drive of Windows, as in file:///C:/shop.db.
	drivePattern = regexp.MustCompile(`^/[a-zA-Z]:[/\\]`)

	// clientPattern matches the parameters that only lib/pq, pgxpool or golang-migrate reads, and that affect
	// neither the database nor the security of a connection. The drivers would send them to the server as settings.
	clientPattern = regexp.MustCompile(`^(binary_parameters|disable_prepared_binary_result|fallback_application_name|load_balance_hosts|pool_\w+|x-[\w-]+)$`)

	// foreignPattern matches parameters of other MySQL clients. The driver panics for strict. It would send the
	// others without TLS, as a statement that the server's error quotes.
	foreignPattern = regexp.MustCompile(`(?i)[?&](strict|password|(use)?ssl[a-z_-]*)=`)

	// networkPattern matches the address in a data source name of MySQL, to which programs add mysql:// to
	// select their driver.
	networkPattern = regexp.MustCompile(`(^|@)(tcp[46]?|unix)\([^@]*\)/[^@]*$`)

	// postgresUserPattern matches a URL up to the end of its password. As in libpq, that may have a ? or a #.
	postgresUserPattern = regexp.MustCompile(`^\w+://[^:@/?#]*:[^@/]*@`)

	// registeredPattern matches the driver's errors for the name of a TLS configuration or of a public key.
	registeredPattern = regexp.MustCompile(`^invalid value / unknown (config|server pub key) name`)

	// credentialPattern matches the parameters whose values may have an @.
	credentialPattern = regexp.MustCompile(`[?&](user|password)=[^&]*`)
)

// An engine is a type of database.
type engine string

const (
	enginePostgres engine = "PostgreSQL"
	engineMySQL    engine = "MySQL"
	engineSQLite   engine = "SQLite"
)

// engineOf returns the engine of a URL or a data source name, or "".
func engineOf(source string) engine {
	scheme, _, _ := strings.Cut(source, ":")
	switch isURL := schemePattern.MatchString(source); {
	case scheme == "sqlite", scheme == "sqlite3", scheme == "file":
		return engineSQLite
	case isURL && (scheme == "postgres" || scheme == "postgresql"), keywordPattern.MatchString(source):
		return enginePostgres
	case isURL && (scheme == "mysql" || scheme == "mariadb"):
		return engineMySQL
	case isFile(sqlitePath(source)):
		return engineSQLite
	case !isURL && !isQuoted(source) && mysqlNamePattern.MatchString(source):
		return engineMySQL
	}
	return ""
}

// isQuoted reports whether a source has kept its quotation marks, as it does in an env file of Docker.
func isQuoted(source string) bool {
	return strings.HasPrefix(source, `"`) || strings.HasPrefix(source, "'")
}

// newPool returns the pool of a source. It makes no connection.
func (e engine) newPool(source string) (*sql.DB, error) {
	switch e {
	case enginePostgres:
		c, err := parsePostgres(source)
		if err != nil {
			return nil, err
		}
		return stdlib.OpenDB(*c), nil
	case engineMySQL:
		c, err := parseMySQL(source)
		if err != nil {
			return nil, err
		}
		c.Logger = new(mysql.NopLogger)
		connector, err := mysql.NewConnector(c)
		if err != nil {
			return nil, errMySQL
		}
		return sql.OpenDB(connector), nil
	case engineSQLite:
		path := sqlitePath(source)
		if !isFile(path) {
			return nil, errNoFile
		}
		// Package main registers the driver, so that the tests of other packages need not link it.
		return sql.Open("sqlite", fmt.Sprintf("file:%s?mode=rw&_pragma=busy_timeout(5000)", url.PathEscape(path)))
	}
	if isQuoted(source) {
		return nil, errQuoted
	}
	return nil, errForm
}

func parsePostgres(source string) (*pgx.ConnConfig, error) {
	// In "postgres://h:1?password=a@b", the driver would take the end of the password for the host.
	_, query, _ := strings.Cut(postgresUserPattern.FindString(source), "?")
	withoutUser := postgresUserPattern.ReplaceAllString(source, "postgres://")
	if passwordPattern.MatchString(query) || hasStrayAt(withoutUser) {
		return nil, errEscaping
	}
	c, err := pgx.ParseConfig(source)
	// In "user= password=x", the second pair is the value of the first.
	if err != nil || passwordPattern.MatchString(fmt.Sprintln(c.Host, c.User, c.Database, c.RuntimeParams)) {
		return nil, errPostgres
	}
	if hasAtInHost(c) {
		return nil, errEscaping
	}
	if ShowsPassword(c.User) || ShowsPassword(c.Database) { // as in dbname=URL, which only psql expands
		return nil, errPostgres
	}
	maps.DeleteFunc(c.RuntimeParams, isClientParameter)
	suitPoolers(c)
	return c, nil
}

// hasAtInHost reports whether the driver has taken the end of a password with an @ for a host, or with a comma for several.
func hasAtInHost(c *pgx.ConnConfig) bool {
	for _, fallback := range c.Fallbacks {
		if strings.Contains(fallback.Host, "@") {
			return true
		}
	}
	return strings.Contains(c.Host, "@")
}

func isClientParameter(name, _ string) bool { return clientPattern.MatchString(name) }

// suitPoolers replaces the modes that need a prepared statement to outlast a round trip, and so fail behind
// PgBouncer. The URL of a program with another driver cannot say that there is a pooler.
func suitPoolers(c *pgx.ConnConfig) {
	if c.DefaultQueryExecMode == pgx.QueryExecModeExec || c.DefaultQueryExecMode == pgx.QueryExecModeSimpleProtocol {
		return
	}
	// Unlike those two, this mode reads binary results, and so works with any bytea_output.
	const descriptions = 512 // the default of pgx, which the URL may have changed to none
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	c.DescriptionCacheCapacity = descriptions
}

func parseMySQL(source string) (*mysql.Config, error) {
	name := schemePattern.ReplaceAllString(source, "")
	if name == source || networkPattern.MatchString(name) {
		return parseMySQLName(name)
	}
	u, err := url.Parse(source)
	if err != nil || hasStrayAt(source) {
		return nil, errEscaping
	}
	address := u.Host
	if address != "" && u.Port() == "" { // the driver would put an IPv6 address in brackets again
		address = net.JoinHostPort(u.Hostname(), "3306")
	}
	database := url.PathEscape(strings.TrimPrefix(u.Path, "/"))
	c, err := parseMySQLName(fmt.Sprintf("tcp(%s)/%s?%s", address, database, u.Query().Encode()))
	if err != nil {
		return nil, err
	}
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	return c, nil
}

func parseMySQLName(name string) (*mysql.Config, error) {
	if foreignPattern.MatchString(name[strings.LastIndex(name, "/")+1:]) {
		return nil, errMySQL
	}
	c, err := mysql.ParseDSN(name)
	if err != nil && registeredPattern.MatchString(err.Error()) {
		return nil, errNamedTLS
	}
	if err != nil || c.DBName == "" || strings.Contains(c.DBName, "@") {
		return nil, errMySQL
	}
	maps.DeleteFunc(c.Params, isClientParameter)
	switch c.Net {
	case "tcp", "tcp4", "tcp6", "unix":
		return c, nil
	}
	return nil, errMySQL
}

// hasStrayAt reports whether a URL has an @ after its host. A character of the password has then ended the
// host early, and the rest would appear in errors as a host or a database.
func hasStrayAt(source string) bool {
	rest := schemePattern.ReplaceAllString(source, "")
	end := strings.IndexAny(rest, "/?#")
	return rest != source && end >= 0 && strings.Contains(credentialPattern.ReplaceAllString(rest[end:], ""), "@")
}

// sqlitePath returns the file of a source. Its parameters depend on the program's driver, and are ignored.
func sqlitePath(source string) string { return sqlitePathOn(runtime.GOOS, source) }

func sqlitePathOn(goos, source string) string {
	path, _, _ := strings.Cut(source, "?")
	switch scheme, rest, _ := strings.Cut(path, ":"); scheme {
	case "sqlite", "sqlite3":
		path = strings.TrimPrefix(rest, "//")
	case "file":
		path = strings.TrimPrefix(rest, "//")
		if strings.HasPrefix(rest, "//localhost/") { // the only host that SQLite accepts
			path = strings.TrimPrefix(path, "localhost")
		}
		if unescaped, err := url.PathUnescape(path); err == nil { // SQLite keeps a % that starts no escape
			path = unescaped
		}
	}
	if goos == "windows" && drivePattern.MatchString(path) {
		return path[1:]
	}
	return path
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
