package membership_test

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A seed that shuts down closes the connections that it has accepted, as one with another cookie does.
func TestOnlyLastingRejectionsBlameTheCookie(t *testing.T) {
	for rejections, want := range map[int]bool{1: false, 1000: true} {
		testenv.Bubble(t, func(t *testing.T) {
			network := transporttest.New(1)
			defer network.Close()
			seed, err := network.Host("seed").Listen("seed:7022")
			if err != nil {
				t.Fatal(err)
			}
			defer seed.Close()
			go func() {
				defer seed.Close()
				for range rejections {
					conn, err := seed.Accept()
					if err != nil {
						return
					}
					conn.Close()
				}
			}()
			var log record
			defer named(t, network, "a", "a", &log, "seed:7022").Close()
			elapse(5 * time.Second)
			log.mu.Lock()
			defer log.mu.Unlock()
			if got := strings.Contains(log.text.String(), "check that the cookie matches"); got != want {
				t.Errorf("after up to %d rejections, the log blames the cookie: %v, want %v\n%s", rejections, got, want, log.text.String())
			}
		})
	}
}
