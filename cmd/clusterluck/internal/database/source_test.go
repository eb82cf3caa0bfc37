package database

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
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
	return errForm.Error(), ""
}

func TestSources(t *testing.T) {
	for source, want := range map[string]string{
		"postgres://u:SECRET@h:1/d?sslmode=disable":       "pg u h:1 d",
		"postgresql://h:1/d?user=u@x&password=SECRET":     "pg u@x h:1 d",
		"postgres://u@h:1/d":                              "pg u h:1 d",
		"host=h port=1 user=u password = SECRET dbname=d": "pg u h:1 d",
		"mysql://u:SECRET@h/d?loc=Europe/Paris":           "mysql u h:3306 d",
		"mysql://u@[::1]:1/d":                             "mysql u [::1]:1 d",
		"mysql:SECRET@tcp(h:1)/d":                         "mysql mysql h:1 d",
		"mysql://u:SECRET@tcp(h:1)/d":                     "mysql u h:1 d",
		"mysql://u@tcp(h)/d":                              "mysql u h:3306 d",
		"mysql://u@unix(/s)/d":                            "mysql u /s d",
		"u@unix(/s)/d":                                    "mysql u /s d",
		"sqlite:a b.db?_busy_timeout=1":                   "sqlite a b.db",
		"sqlite:///a.db":                                  "sqlite /a.db",
		"file:a%20b.db":                                   "sqlite a b.db",
		"source.go":                                       "sqlite source.go",

		"redis://u:SECRET@h/0":            errForm.Error(),
		"postgres://u:1/SECRET@h/d":       errEscaping.Error(),
		"mysql://u:SECRET%@h/d":           errEscaping.Error(),
		"postgres://u:SECRET@h:port/d":    errPostgres.Error(),
		"host=h user= password=SECRET":    errPostgres.Error(),
		"mysql://u@h/d?password=SECRET":   errMySQL.Error(),
		"mysql://u@h/d?ssl-mode=REQUIRED": errMySQL.Error(),
		"u@/d?strict=true":                errMySQL.Error(),
		"mysql://u:SECRET@h":              errMySQL.Error(),
		"u:a@/SECRET@tcp(h)":              errMySQL.Error(),
		`"postgres://u:SECRET@h:5432/d"`:  errMySQL.Error(),
	} {
		if got, _ := fieldsOf(source); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
		if got, want := HasPassword(source), strings.Contains(source, "SECRET"); got != want {
			t.Errorf("HasPassword(%q) = %v", source, got)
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
