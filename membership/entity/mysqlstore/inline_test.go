package mysqlstore

import "testing"

func TestInline(t *testing.T) {
	for _, c := range []struct {
		statement string
		args      []any
		want      string // empty for an error
	}{
		{`SELECT 1`, nil, `SELECT 1`},
		{`id IN (?,?)`, []any{[]byte("'?\\\x00"), []byte{}}, `id IN (x'273f5c00',x'')`},
		{`alarm = ? AND due > ? LIMIT ?`, []any{true, int64(-5), 7}, `alarm = true AND due > -5 LIMIT 7`},
		{`id = ?`, []any{"text"}, ""},
		{`id = ?`, nil, ""},
		{`id = ?`, []any{1, 2}, ""},
	} {
		got, err := inline(c.statement, c.args)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("inline(%q, %v) = %q, %v; want %q", c.statement, c.args, got, err, c.want)
		}
	}
}
