// Package report renders the results of ringbench run and ringbench clock as
// terminal tables, Markdown, CSV, JSON, the Go benchmark format, SVG and PNG plots,
// and a self-contained HTML page.
//
// The formats for people share one layout: a noise warning, tables with the best
// value of each column marked, and a summary that ends with a recommendation. Text
// from a result file is untrusted and is escaped for each format.
//
// Functions write to an [io.Writer] and return its first error.
package report
