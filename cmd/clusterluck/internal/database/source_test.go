package database

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "modernc.org/sqlite"
)

// fieldsOf returns the parts of a source that errors may show, and its password. It makes no connection.
func fieldsOf(source string) (shown, password string) {
	switch engineOf(source) {
	case enginePostgres:
		c, err := parsePostgres(source)
		if err != nil {
			return err.Error(), ""
		}
		return fmt.Sprintf("pg %s %s:%d %s", c.User, c.Host, c.Port, c.Database), c.Password
	case engineMySQL:
		c, err := parseMySQL(source)
		if err != nil {
			return err.Error(), ""
		}
		return fmt.Sprintf("mysql %s %s %s", c.User, c.Addr, c.DBName), c.Passwd
	case engineSQLite:
		return "sqlite " + sqlitePath(source), ""
	}
	_, err := engineOf(source).newPool(source)
	return err.Error(), ""
}

func TestSources(t *testing.T) {
	for source, want := range map[string]string{
		"postgres://u:SECRET@h:1/d?sslmode=disable":       "pg u h:1 d",
		"postgresql://h:1/d?user=u@x&password=SECRET":     "pg u@x h:1 d",
		"postgres://u@h:1/d":                              "pg u h:1 d",
		"host=h port=1 user=u password = SECRET dbname=d": "pg u h:1 d",
		"mysql://u:SECRET@h/d?loc=Europe/Paris":           "mysql u h:3306 d",
		"mysql://u@[::1]:1/d":                             "mysql u [::1]:1 d",
		"mysql://u@[::1]/d":                               "mysql u [::1]:3306 d",
		"mysql://u@[fe80::1%25lo]:/d":                     "mysql u [fe80::1%lo]:3306 d",
		"postgres://u:a#b?SECRET@[::1]:1/d":               "pg u ::1:1 d",
		"mysql:SECRET@tcp(h:1)/d":                         "mysql mysql h:1 d",
		"mysql://u:SECRET@tcp(h:1)/d":                     "mysql u h:1 d",
		"mysql://u@tcp(h)/d":                              "mysql u h:3306 d",
		"mysql://u@unix(/s)/d":                            "mysql u /s d",
		"u@unix(/s)/d":                                    "mysql u /s d",
		"sqlite:a b.db?_busy_timeout=1":                   "sqlite a b.db",
		"sqlite:///a.db":                                  "sqlite /a.db",
		"file:a%20b.db":                                   "sqlite a b.db",
		"source.go":                                       "sqlite source.go",

		"redis://u:SECRET@h/0":             errForm.Error(),
		"postgres://u:1/SECRET@h/d":        errEscaping.Error(),
		"mysql://u:SECRET%@h/d":            errEscaping.Error(),
		"postgres://u:SECRET@h:port/d":     errPostgres.Error(),
		"host=h user= password=SECRET":     errPostgres.Error(),
		"mysql://u@h/d?password=SECRET":    errMySQL.Error(),
		"mysql://u@h/d?ssl-mode=REQUIRED":  errMySQL.Error(),
		"mysql://u@h/d?tls=private":        errNamedTLS.Error(),
		"u@tcp(h)/d?serverPubKey=private":  errNamedTLS.Error(),
		"postgres://h:1?password=a@SECRET": errEscaping.Error(),
		"postgres://u:a?b@SECRET?c=@h/d":   errEscaping.Error(),
		"u@/d?strict=true":                 errMySQL.Error(),
		"mysql://u:SECRET@h":               errMySQL.Error(),
		"u:a@/SECRET@tcp(h)":               errMySQL.Error(),
		`"postgres://u:SECRET@h:5432/d"`:   errQuoted.Error(),
		"'u:SECRET@tcp(h)/d'":              errQuoted.Error(),
		"jdbc:postgresql://u:SECRET@h/d":   errForm.Error(),
		"postgres:/u:SECRET@h/d":           errForm.Error(),
		"u:SECRET@h:5432/d":                errForm.Error(),
		"dbname=postgres://u:SECRET@h/d":   errPostgres.Error(),
	} {
		if got, _ := fieldsOf(source); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
		if got, want := HasPassword(source), strings.Contains(source, "SECRET"); got != want {
			t.Errorf("HasPassword(%q) = %v", source, got)
		}
	}
}

func TestPostgresPasswordNeedsOnlyTheEscapesOfTheDriver(t *testing.T) {
	for _, want := range []string{"a#b", "a?b", "#", "1?a=b&c:d"} {
		if shown, got := fieldsOf("postgres://u:" + want + "@h/d?sslmode=disable"); got != want {
			t.Errorf("got the password %q, want %q: %s", got, want, shown)
		}
	}
}

func TestNoPartOfAnUnescapedPasswordIsShown(t *testing.T) {
	const marks = `@/?#:,&=%[]( `
	for _, form := range []string{"postgres://u:%s@h/d", "postgres://u:%s@h:1,i:2?sslmode=disable", "mysql://u:%s@h/d", "u:%s@tcp(h)/d"} {
		for _, first := range marks {
			for _, second := range marks {
				source := fmt.Sprintf(form, fmt.Sprintf("SECRET%cSECRET%cSECRET", first, second))
				if shown, _ := fieldsOf(source); strings.Contains(shown, "SECRET") {
					t.Errorf("%s: errors may show %q", source, shown)
				}
			}
		}
	}
}

func TestOnlySettingsReachTheServer(t *testing.T) {
	for _, source := range []string{
		"postgres://h/d?search_path=shop&binary_parameters=yes&pool_max_conns=9&x-migrations-table=m",
		"host=h search_path=shop binary_parameters=yes pool_min_conns=1",
	} {
		c, err := parsePostgres(source)
		if err != nil {
			t.Fatal(err)
		}
		for name := range c.RuntimeParams { // the PG environment variables can add others
			if name != "search_path" && strings.Contains(source, name) {
				t.Errorf("%s: the server gets %s", source, name)
			}
		}
		if c.RuntimeParams["search_path"] != "shop" {
			t.Errorf("%s: the server does not get search_path", source)
		}
	}
}

func TestSQLitePaths(t *testing.T) {
	for _, tt := range []struct{ goos, source, want string }{
		{"windows", `C:\data\x.db`, `C:\data\x.db`},
		{"windows", `sqlite:C:\data\x.db?_txlock=immediate`, `C:\data\x.db`},
		{"windows", `file:C:\100% x.db`, `C:\100% x.db`},
		{"windows", "file:///C:/my%20data/x.db", "C:/my data/x.db"},
		{"windows", "file://localhost/c:/x.db", "c:/x.db"},
		{"windows", "sqlite:///C:/x.db", "C:/x.db"},
		{"windows", "sqlite://C:/x.db", "C:/x.db"},
		{"linux", "file:///C:/x.db", "/C:/x.db"},
		{"linux", "file://localhost/x.db", "/x.db"},
	} {
		if got := sqlitePathOn(tt.goos, tt.source); got != tt.want {
			t.Errorf("%s on %s: got %q, want %q", tt.source, tt.goos, got, tt.want)
		}
	}
}

// The home directory of a domain user has an @.
func TestSQLiteFileOpensInEveryForm(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ann@corp shop.db")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	uri := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	for _, source := range []string{path, "sqlite:" + path, "file:" + path, uri.String()} {
		if HasPassword(source) {
			t.Errorf("%s seems to have a password", source)
		}
		pool, err := engineOf(source).newPool(source)
		if err == nil {
			err = pool.PingContext(t.Context())
			pool.Close()
		}
		if err != nil {
			t.Errorf("%s: %v", source, err)
		}
	}
}

// FuzzPassword puts any characters into a password. If they are escaped it must arrive whole, and
// otherwise it must not spill into a field that errors show.
func FuzzPassword(f *testing.F) {
	for _, middle := range []string{"", "@", "/", "?", "#", "%", " ", ":", ",", "@h/", "@h?a=", "@h#", "(", "\n"} {
		f.Add(middle)
	}
	f.Fuzz(func(t *testing.T, middle string) {
		if strings.Contains(middle, "\x00") || credentialPattern.MatchString(middle) {
			return // no server takes the password, or it spells another valid URL
		}
		password := "SECRET" + middle + "SECRET"
		for _, scheme := range []string{"postgres://", "mysql://"} {
			source := scheme + "u:" + password + "@h/d"
			if shown, _ := fieldsOf(source); strings.Contains(shown, "SECRET") || !HasPassword(source) {
				t.Errorf("%q shows as %q", source, shown)
			}
			source = scheme + url.UserPassword("u", password).String() + "@h/d"
			if shown, got := fieldsOf(source); got != password {
				t.Errorf("%q has the password %q: %s", source, got, shown)
			}
		}
	})
}
