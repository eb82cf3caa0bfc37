package transport

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/transport"
)

// connections measures the heap and stack of an idle connection. The kernels form a full
// mesh in this process, and run no services. The limit is in kB.
func (b *bench) connections(limit float64) report.Work {
	const name = "memory per idle connection, both ends"
	run := func() ([]report.Row, error) {
		count := 24
		if b.env.Quick {
			count = 12
		}
		ctx, cancel := context.WithTimeout(context.Background(), sampleMax)
		defer cancel()
		var kernels []*transport.Kernel
		cookie := transport.NewCookie()
		for i := range count {
			k, err := transport.Start(ctx, transport.Config{ID: fmt.Sprint("n", i), Addr: "127.0.0.1:0", Cookie: cookie})
			if err != nil {
				return nil, err
			}
			defer k.Close()
			kernels = append(kernels, k)
		}
		before := measure.Heap() + measure.Stacks()
		links := 0
		for i, from := range kernels {
			for _, to := range kernels[:i] {
				if _, err := from.Connect(ctx, to.Addr()); err != nil {
					return nil, err
				}
				links++
			}
		}
		time.Sleep(4 * b.sample()) // until the handshake goroutines have exited
		grown := measure.Heap() + measure.Stacks() - before
		r := report.NewRow(name, "kB")
		r.Below(limit, float64(grown)/1000/float64(links))
		r.Note = fmt.Sprintf("heap and stack, in a mesh of %d kernels without services", count)
		return []report.Row{r}, nil
	}
	return report.Work{Name: name, Run: run, Goals: []string{fmt.Sprintf("ours <= %g kB", limit)}}
}
