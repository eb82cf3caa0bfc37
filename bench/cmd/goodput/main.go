// Command goodput plots goodput against load, from the data that compare has recorded for its table
// "overload". Its arguments are the CSV file to read, and the SVG file to write.
//
//	go -C bench run ./cmd/goodput ../docs/benchmarks/data/overload.csv ../docs/goodput.svg
package main

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/go-analyze/charts"

	"github.com/clusterluck/clusterluck/bench/internal/overload"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: goodput DATA.csv PLOT.svg")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "goodput:", err)
		os.Exit(1)
	}
}

func run(dataFile, imageFile string) error {
	data, err := os.ReadFile(dataFile)
	if err != nil {
		return err
	}
	image, err := plot(data)
	if err != nil {
		return fmt.Errorf("%s: %w", dataFile, err)
	}
	return os.WriteFile(imageFile, image, 0o644)
}

// A line is one series of the plot.
type line struct {
	contender, design string
	color             string // from the colorblind-safe palette of ringbench's plots
	symbol            charts.SymbolShape
}

// lines omits gRPC's other designs, whose lines would hide these.
var lines = []line{
	{overload.Ours, overload.PlainName, "#0072b2", charts.SymbolDot},
	{overload.Ours, overload.BoundedName, "#009e73", charts.SymbolSquare},
	{overload.Ours, overload.TwoStagesName, "#3a9bdc", charts.SymbolDiamond},
	{overload.Ours, overload.HotEntityName, "#8c6bd1", charts.SymbolCircle},
	{overload.GRPC, overload.PlainName, "#d55e00", charts.SymbolDot},
	{overload.GRPC, overload.BoundedName, "#b38600", charts.SymbolSquare},
}

// plot returns the image of the CSV data.
func plot(data []byte) ([]byte, error) {
	records, err := csv.NewReader(bytes.NewReader(data)).ReadAll()
	if err != nil {
		return nil, err
	}

	var series charts.LineSeriesList
	var colors []charts.Color
	for _, l := range lines {
		values, err := l.goodputs(records)
		if err != nil {
			return nil, err
		}
		series = append(series, charts.LineSeries{Name: l.contender + ", " + l.design, Values: values, Symbol: charts.Symbol{Shape: l.symbol}})
		colors = append(colors, charts.ColorFromHex(l.color))
	}

	chart := charts.NewLineChartOptionWithSeries(series)
	chart.Theme = chart.Theme.WithSeriesColors(colors)
	chart.XAxis.Title = "offered load, as a multiple of the capacity"
	for i, load := range overload.Loads() {
		chart.XAxis.Labels[i] = fmt.Sprintf("%gx", load)
	}
	chart.YAxis[0] = charts.YAxisOption{
		Title: "goodput, % of the capacity", Min: new(0.0), Max: new(120.0), LabelCount: 7,
		ValueFormatter: func(v float64) string { return fmt.Sprintf("%.0f", v) },
	}

	// The legend is a column, because a browser's font may be wider than the one that the layout assumes.
	chart.Legend.Vertical = new(true)
	chart.Legend.Offset = charts.OffsetStr{Left: "640", Top: "110"}
	chart.Padding.Right = 280

	painter := charts.NewPainter(charts.PainterOptions{OutputFormat: charts.ChartOutputSVG, Width: 920, Height: 400})
	if err := painter.LineChart(chart); err != nil {
		return nil, err
	}
	return painter.Bytes()
}

// goodputs returns the line's value at each load. A record begins with a benchmark, a contender and a value.
func (l line) goodputs(records [][]string) (values []float64, _ error) {
	for _, load := range overload.Loads() {
		row, point := overload.GoodputRow(l.design), overload.PointName(l.contender, load)
		i := slices.IndexFunc(records, func(r []string) bool { return len(r) > 2 && r[0] == row && r[1] == point })
		if i < 0 {
			return nil, fmt.Errorf("no record for %q in %q", point, row)
		}
		value, err := strconv.ParseFloat(records[i][2], 64)
		if err != nil {
			return nil, fmt.Errorf("%q in %q: %w", point, row, err)
		}
		values = append(values, value)
	}
	return values, nil
}
