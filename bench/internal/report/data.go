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
		if err := writeRecords(filepath.Join(dir, dataFile(table)), r.furtherRecords(r.rowsOf(table))); err != nil {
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

// furtherRecords returns a record for each measurement that the table of results omits. For a row
// that it does not show, our record has the row's note, and the counterpart's has the ratio.
func (r Report) furtherRecords(rows []Row) (records [][]string) {
	described := descriptions(rows)
	for _, row := range rows {
		ours, other, rest := row.split(described)
		if !r.shows(row) {
			ours.Note = row.Note
			records = append(records, row.record(ours))
			if ratio := row.quotient(other.Value); ratio != "-" {
				other.Note = "clusterluck is " + ratio
			}
			if other.Name != "" {
				records = append(records, row.record(other))
			}
		}
		for _, p := range rest {
			records = append(records, row.record(p))
		}
	}
	return records
}

func (r Row) record(p Value) []string {
	if p.Value.None() {
		return []string{r.Work, p.Name, "", "", "", "", p.Note}
	}
	return []string{r.Work, p.Name, Number(p.Value), Number(p.Low), Number(p.High), r.Unit, p.Note}
}
