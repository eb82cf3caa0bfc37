package transport_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func TestRetryKeptDialsBeyondMaxRetries(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		var gaveUp atomic.Int32
		a, err := transport.Start(t.Context(), transport.Config{
			ID: "a", Insecure: true, Network: network.Host("a"), MaxRetries: 2, RetryKept: true,
			EventTap: func(e transport.Event) {
				if e.Kind == transport.GaveUp {
					gaveUp.Add(1)
				}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		host := network.Host("b")
		if err := a.Keep("b", "b:1"); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Minute)
		b, err := transport.Start(t.Context(), transport.Config{ID: "b", Addr: "b:1", Insecure: true, Network: host})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		<-time.After(10 * time.Second)
		if p, _ := a.Peer("b"); !p.Connected || gaveUp.Load() < 2 {
			t.Errorf("connected is %v after %d GaveUp events, want true after several", p.Connected, gaveUp.Load())
		}
	})
}
