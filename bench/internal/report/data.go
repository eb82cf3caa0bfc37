package report

import (
	"encoding/csv"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// dataFile returns the path of a table's data file, relative to its page.
func dataFile(table string) string { return "data/" + table + ".csv" }

// WriteData writes the files that [Report.Markdown] links to, for a page in dir. They have the
// measurements that the page omits. If a table omits none, its earlier file is removed.
func (r Report) WriteData(dir string) error {
	for _, table := range r.tables() {
		if err := writeRecords(filepath.Join(dir, dataFile(table)), furtherRecords(r.rowsOf(table))); err != nil {
			return err
		}
	}
	return nil
}

func writeRecords(path string, records [][]string) error {
	if len(records) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	header := [][]string{{"benchmark", "contender", "median", "lowest", "highest", "unit", "remark"}}
	err = csv.NewWriter(f).WriteAll(append(header, records...))
	return errors.Join(err, f.Close())
}

// furtherRecords returns a record for each measurement that the table of results omits.
func furtherRecords(rows []Row) (records [][]string) {
	described := descriptions(rows)
	for _, row := range rows {
		_, rest := row.markdown(described)
		for _, p := range rest {
			record := []string{row.Work, p.Name, Number(p.Value), Number(p.Low), Number(p.High), row.Unit, p.Note}
			if p.Value.None() {
				record = []string{row.Work, p.Name, "", "", "", "", p.Note}
			}
			records = append(records, record)
		}
	}
	return records
}
