// Command stubs runs the other members of a large cluster, so that a benchmark can measure one real
// node among thousands. A stub is a bare kernel without tables: it answers calls, and agrees with
// whatever the real node gossips. All stubs listen on loopback.
//
// The command reads one order per line, answers each with "ok" or an error, and exits at the end
// of its input. Durations are in nanoseconds.
//
//	meet ADDR COOKIE  form a ring with the real node
//	add N BATCH GAP   add N members, BATCH in each rumor, with the duration GAP between two rumors
//	call FOR GAP      call the real node from random members for a duration, once per GAP
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

func main() {
	if err := serve(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "stubs:", err)
		os.Exit(1)
	}
}

// serve executes the orders of in.
func serve(in io.Reader, out io.Writer) error {
	c := newCluster()
	defer c.close()

	lines := bufio.NewScanner(in)
	for lines.Scan() {
		answer := "ok"
		if err := c.execute(lines.Text()); err != nil {
			answer = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if _, err := fmt.Fprintln(out, answer); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (c *cluster) execute(order string) error {
	var (
		addr, cookie string
		n, batch     int
		lasts, gap   time.Duration
	)
	matches := func(format string, args ...any) bool {
		_, err := fmt.Sscanf(order, format, args...)
		return err == nil
	}
	switch {
	case matches("meet %s %s", &addr, &cookie):
		return c.meet(addr, cookie)
	case len(c.stubs) == 0:
		return errors.New("the first order must be meet")
	case matches("add %d %d %d", &n, &batch, &gap) && batch > 0:
		return c.add(n, batch, gap)
	case matches("call %d %d", &lasts, &gap) && gap > 0:
		return c.call(lasts, gap)
	}
	return fmt.Errorf("invalid order %q", order)
}
