package database

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite" // registers the driver
)

// The parsers of the drivers quote their input, and a mistyped password can end up in any field. No error
// in this file therefore includes either.
var (
	errForm = errors.New("invalid database URL: want postgres://USER:PASSWORD@HOST/NAME, mysql://USER:PASSWORD@HOST/NAME, " +
		"sqlite:FILE, or the data source name of the program's driver")
	errEscaping = errors.New("invalid database URL: check its port, and percent-encode any of @ / ? # % and space in its password")
	errPostgres = errors.New("invalid PostgreSQL URL: check its quoting, its parameters, the files that they name, and the PG environment variables")
	errMySQL    = errors.New("invalid MySQL URL: it must name a database, and have only parameters of go-sql-driver/mysql, such as tls=true")
	errNoFile   = errors.New("the SQLite file of the database URL does not exist")
)

var (
	schemePattern   = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+]*)://`)
	keywordPattern  = regexp.MustCompile(`^[a-z_]+\s*=`)
	passwordPattern = regexp.MustCompile(`(?i)password\s*=`)
	userinfoPattern = regexp.MustCompile(`(?s):.+@`)

	// foreignPattern matches parameters of other MySQL clients. The driver panics for strict. It would send the
	// others without TLS, as a statement that the server's error quotes.
	foreignPattern = regexp.MustCompile(`(?i)[?&](strict|password|(use)?ssl[a-z_-]*)=`)

	// networkPattern matches the address in a data source name of MySQL, to which programs add mysql:// to
	// select their driver.
	networkPattern = regexp.MustCompile(`(^|@)(tcp[46]?|unix)\([^@]*\)/[^@]*$`)

	// credentialPattern matches the parameters whose values may have an @.
	credentialPattern = regexp.MustCompile(`[?&](user|password)=[^&]*`)
)

// HasPassword reports whether text may be, or include, a URL or a data source name with a password.
func HasPassword(text string) bool {
	text = strings.TrimPrefix(text, filepath.VolumeName(text))
	return passwordPattern.MatchString(text) || userinfoPattern.MatchString(schemePattern.ReplaceAllString(text, ""))
}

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
	case isURL && (scheme == "mysql" || scheme == "mariadb"), !isURL && strings.Contains(source, "@"):
		return engineMySQL
	case isFile(sqlitePath(source)):
		return engineSQLite
	}
	return ""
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
		return sql.Open("sqlite", fmt.Sprintf("file:%s?mode=rw&_pragma=busy_timeout(5000)", url.PathEscape(path)))
	}
	return nil, errForm
}

func parsePostgres(source string) (*pgx.ConnConfig, error) {
	if hasStrayAt(source) {
		return nil, errEscaping
	}
	c, err := pgx.ParseConfig(source)
	// In "user= password=x", the second pair is the value of the first.
	if err != nil || passwordPattern.MatchString(fmt.Sprintln(c.Host, c.User, c.Database, c.RuntimeParams)) {
		return nil, errPostgres
	}
	if strings.Contains(c.Host, "@") { // the end of a password that has one
		return nil, errEscaping
	}
	return c, nil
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
	database := url.PathEscape(strings.TrimPrefix(u.Path, "/"))
	c, err := parseMySQLName(fmt.Sprintf("tcp(%s)/%s?%s", u.Host, database, u.Query().Encode()))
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
	if err != nil || c.DBName == "" || strings.Contains(c.DBName, "@") {
		return nil, errMySQL
	}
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
func sqlitePath(source string) string {
	path, _, _ := strings.Cut(source, "?")
	switch scheme, rest, _ := strings.Cut(path, ":"); scheme {
	case "sqlite", "sqlite3":
		return strings.TrimPrefix(rest, "//")
	case "file":
		path, _ = url.PathUnescape(strings.TrimPrefix(rest, "//")) // an empty path is no file
	}
	return path
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
