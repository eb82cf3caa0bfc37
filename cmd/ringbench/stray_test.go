package main

import "testing"

func TestStrayLinesOfACSVFileAreNoKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"spaces":                      "page,size\n/a,1\n   \n/b,2\n",
		"spaces in one column":        "page\n/a\n \t\n/b\n",
		"a fence":                     "```csv\npage,size\n/a,1\n/b,2\n```\n",
		"two fenced tables":           "~~~\npage,size\n/a,1\n~~~\n~~~ csv\npage,size\n/b,2\n~~~\n",
		"joined files":                "\ufeffpage,size\n/a,1\n\ufeffpage,size\n/b,2\n",
		"joined files, with quotes":   "\ufeff\"page\",size\n/a,1\n\ufeff\"page\",size\n/b,2\n",
		"joined files, of one column": "\ufeffpage\n/a\n\ufeffpage\n/b\n",
	} {
		writeFiles(t, map[string]string{"keys.csv": text})
		if got, _ := expect(t, 0, "gen --keys file:keys.csv --format csv:page"); got != "/a\n/b\n" {
			t.Errorf("%s: got the keys %q", name, got)
		}
	}
}
