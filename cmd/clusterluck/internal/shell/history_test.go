package shell

import "testing"

func TestHistoryOmitsDatabasePasswords(t *testing.T) {
	for line, want := range map[string]bool{
		"check --database postgres://u:p@h/d":  true,
		"check --database='host=h password=p'": true,
		"check postgres://u:p@h/d":             true,
		"check --database-file prod.url":       false,
		"entity get user id:a@example.com":     false,
	} {
		if got := secret(line); got != want {
			t.Errorf("secret(%q) = %v, want %v", line, got, want)
		}
	}
}
