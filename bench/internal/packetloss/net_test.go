package packetloss_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/packetloss"
)

// pair connects node 0 with node 1.
func pair(t *testing.T, n *packetloss.Net) (dialed, accepted net.Conn, addr string) {
	t.Helper()
	l, err := n.Host(1).Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	dialed, err = n.Host(0).Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return dialed, accepted, l.Addr().String()
}

// A stream delivers all its bytes in order, despite packet loss.
func TestStreamsSurvivePacketLoss(t *testing.T) {
	n := packetloss.New(true)
	a, b, _ := pair(t, n)
	n.SetLoss(0.3)
	var want []byte
	for i := range 20 {
		segment := bytes.Repeat([]byte{byte(i)}, 10)
		if _, err := a.Write(segment); err != nil {
			t.Fatal(err)
		}
		want = append(want, segment...)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Write([]byte{1}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write after close: %v", err)
	}
	got, err := io.ReadAll(b)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes came, error %v, want the %d that were written", len(got), err, len(want))
	}
}

func TestLostSegmentsAreSentAgain(t *testing.T) {
	n := packetloss.New(true)
	a, b, _ := pair(t, n)
	n.SetLoss(1)
	written := time.Now()
	if _, err := a.Write([]byte("late")); err != nil {
		t.Fatal(err)
	}
	if err := b.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if got, err := b.Read(make([]byte, 8)); err == nil {
		t.Fatalf("%d bytes came though all are lost", got)
	}
	n.SetLoss(0)
	if err := b.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 4)
	if _, err := io.ReadFull(b, got); err != nil || string(got) != "late" {
		t.Errorf("%q came, error %v", got, err)
	}
	if took := time.Since(written); took < 200*time.Millisecond {
		t.Errorf("it came after %v, before a system would send it again", took)
	}
}

// Small writes behind a lost segment travel with it, so that they are not each lost again.
func TestWaitingWritesAreCoalesced(t *testing.T) {
	n := packetloss.New(true)
	a, b, _ := pair(t, n)
	n.SetLoss(1)
	const writes = 1000
	for range writes {
		if _, err := a.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
	}
	n.SetLoss(0.2)
	if got, err := b.Read(make([]byte, 2*writes)); got != writes {
		t.Errorf("the first read returned %d bytes and %v, want all %d", got, err, writes)
	}
}

func TestCutDelaysWritesAndDials(t *testing.T) {
	n := packetloss.New(true)
	a, b, addr := pair(t, n)
	n.Cut(true)
	if _, err := a.Write([]byte("late")); err != nil {
		t.Fatal(err)
	}
	if err := b.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if got, err := b.Read(make([]byte, 8)); err == nil {
		t.Errorf("%d bytes came through a cut", got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := n.Host(0).Dial(ctx, addr); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("dial through a cut: %v, want that its time ran out", err)
	}
	if _, err := n.Host(3).Dial(t.Context(), addr); err != nil {
		t.Errorf("dial on one side of a cut: %v", err)
	}
	n.Cut(false)
	if err := b.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 4)
	if _, err := io.ReadFull(b, got); err != nil || string(got) != "late" {
		t.Errorf("after the cut came %q, error %v", got, err)
	}
	if n.Across() != 0 {
		t.Error("a connection was opened across the cut, though nobody dialed after it")
	}
	if _, err := n.Host(0).Dial(t.Context(), addr); err != nil || n.Across() == 0 {
		t.Errorf("after the cut: dial %v, first connection at %d", err, n.Across())
	}
}

// A lost datagram is not retransmitted, but is counted as sent.
func TestPacketsAreLost(t *testing.T) {
	n := packetloss.New(true)
	a, _, err := n.Host(0).Packets()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Shutdown()
	b, addr, err := n.Host(1).Packets()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Shutdown()
	n.SetLoss(1)
	if _, err := a.WriteTo([]byte("lost"), addr); err != nil {
		t.Fatal(err)
	}
	n.SetLoss(0)
	if _, err := a.WriteTo([]byte("there"), addr); err != nil {
		t.Fatal(err)
	}
	if p := <-b.PacketCh(); string(p.Buf) != "there" {
		t.Errorf("%q came first", p.Buf)
	}
	if all, brief := n.Sent(); all != 9 || brief != 0 {
		t.Errorf("%d bytes were sent, %d by streams, want 9 and 0", all, brief)
	}
}

// With faults disabled, a node gets a plain TCP connection, whose bytes the kernel counts.
func TestBytesAreCountedWithoutFaults(t *testing.T) {
	n := packetloss.New(false)
	a, b, _ := pair(t, n)
	if _, ok := a.(*net.TCPConn); !ok {
		t.Errorf("the connection is a %T", a)
	}
	if _, err := a.Write(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(b, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	if all, _ := n.Sent(); all != 100 {
		t.Errorf("%d bytes were sent, want 100", all)
	}
}
