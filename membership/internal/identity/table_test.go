package identity

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A retired link ends after its LinkDown event, so only later events can remove it from the table.
func TestLinkDownSweepsLinksThatEndedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		start := func(id string, restrict func(transport.LinkID) *transport.Restriction) *transport.Kernel {
			k, err := transport.Start(t.Context(), transport.Config{ID: id, Addr: id + ":1", Cookie: cookie, Network: network.Host(id), Restrict: restrict})
			if err != nil {
				t.Fatal(err)
			}
			return k
		}

		var table Table
		hub := start("hub", func(link transport.LinkID) *transport.Restriction {
			table.Track(link, false)
			return nil
		})
		defer hub.Abort()

		const links = 2 * sweepShare
		peers := make([]*transport.Kernel, links)
		for i := range peers {
			peers[i] = start(fmt.Sprint("n", i), nil)
			defer peers[i].Abort()
			if _, err := hub.Connect(t.Context(), peers[i].Addr()); err != nil {
				t.Fatal(err)
			}
		}
		for _, k := range peers[:3] {
			k.Close()
		}
		time.Sleep(time.Second)

		table.LinkDown("n0")
		if got := len(table.peers); got != links-1 {
			t.Errorf("the table has %d links after one event, want %d: only that of the event is examined", got, links-1)
		}
		table.LinkDown("n9")
		if got := len(table.peers); got != links-3 {
			t.Errorf("the table has %d links after two events, want the %d open ones", got, links-3)
		}
	})
}
