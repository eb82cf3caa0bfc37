package lan

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"time"
)

// A netSwitch forwards packets between hosts that have their own network namespaces.
type netSwitch struct {
	weather
	hosts sync.Map // netip.Addr to *port
	count byte
	ended chan struct{}
}

// A port is the switch's end of a host's TUN device.
type port struct {
	name string
	tun  *os.File
}

// Kind implements [Net].
func (*netSwitch) Kind() string { return "network namespaces with a packet switch" }

// Packets implements [Net].
func (*netSwitch) Packets() bool { return true }

// Disturb implements [Net].
func (s *netSwitch) Disturb(t Trouble) (end func()) { return s.add(t) }

// Close implements [Net].
func (s *netSwitch) Close() {
	close(s.ended)
	s.hosts.Range(func(_, p any) bool { _ = p.(*port).tun.Close(); return true })
}

// subnet holds the addresses of all hosts. It is invisible outside the namespaces.
var subnet = netip.MustParsePrefix("10.77.0.0/24")

// Add implements [Net].
func (s *netSwitch) Add(name, dir string) (*Host, error) {
	s.count++
	at := subnet.Addr().As4()
	at[3] = s.count
	addr := netip.AddrFrom4(at)
	h := &Host{Name: name, Addr: netip.AddrPortFrom(addr, 7022).String(), Disk: dir != "", do: make(chan func())}
	tun, err := h.settle(addr, dir, s.ended)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", name, err)
	}
	p := &port{name, tun}
	s.hosts.Store(addr, p)
	go s.carry(p)
	return h, nil
}

// carry forwards the packets that a host sends, until its port is closed.
func (s *netSwitch) carry(from *port) {
	buf := make([]byte, 1<<16)
	for {
		n, err := from.tun.Read(buf)
		if err != nil {
			return
		}
		if packet := buf[:n]; n >= 20 && packet[0]>>4 == 4 {
			if to, ok := s.hosts.Load(netip.AddrFrom4([4]byte(packet[16:20]))); ok {
				s.send(packet, from, to.(*port))
			}
		}
	}
}

// send delivers a packet, subject to the active faults.
func (s *netSwitch) send(packet []byte, from, to *port) {
	f, cut := s.draw(from.name, to.name)
	if cut || f.lost {
		return
	}
	if f.flip {
		flip(packet)
	}
	if f.delay > 0 {
		late := append([]byte(nil), packet...)
		time.AfterFunc(f.delay, func() { _, _ = to.tun.Write(late) })
	} else {
		_, _ = to.tun.Write(packet) // a full queue drops the packet, as on a real host
	}
	if f.twice {
		again := append([]byte(nil), packet...)
		time.AfterFunc(rand.N(10*time.Millisecond), func() { _, _ = to.tun.Write(again) })
	}
}

// flip flips one bit in the payload of a TCP packet, and corrects the checksum so that the
// receiving program sees the change. It leaves a packet without payload unchanged.
func flip(packet []byte) {
	const tcp = 6
	head := int(packet[0]&15) * 4
	if packet[9] != tcp || len(packet) < head+20 {
		return
	}
	segment := packet[head:]
	data := int(segment[12]>>4) * 4
	if len(segment) <= data {
		return
	}
	at := data + rand.IntN(len(segment)-data)
	word := func() uint32 { // the 16-bit checksum word that contains the byte
		if at|1 == len(segment) {
			return uint32(segment[at]) << 8
		}
		return uint32(binary.BigEndian.Uint16(segment[at&^1:]))
	}
	was := word()
	segment[at] ^= 1 << rand.IntN(8)
	// RFC 1624, equation 3.
	sum := uint32(^binary.BigEndian.Uint16(segment[16:])) + (^was & 0xffff) + word()
	sum = sum&0xffff + sum>>16
	sum = sum&0xffff + sum>>16
	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum))
}
