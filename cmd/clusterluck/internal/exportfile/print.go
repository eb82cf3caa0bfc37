package exportfile

import (
	"bufio"
	"fmt"
	"io"
	"iter"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// PrintAll calls visit for each key, with a buffer of out.
func PrintAll[T any](out io.Writer, keys iter.Seq2[T, error], visit func(io.Writer, T) error) error {
	w, n := bufio.NewWriterSize(out, 64<<10), 0
	defer w.Flush() // after a failure, the output still ends with a whole line
	for x, err := range keys {
		switch {
		case err != nil && n > 0:
			return fmt.Errorf("the output is incomplete after %s: %w", cli.Count(n, "key"), err)
		case err != nil:
			return err
		}
		if err := visit(w, x); err != nil {
			return err
		}
		n++
	}
	return w.Flush()
}
