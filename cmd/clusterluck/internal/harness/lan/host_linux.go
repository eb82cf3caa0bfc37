package lan

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Open returns a network of namespaces if this process may create them. Otherwise it
// returns a loopback network, and the reason in why.
func Open() (n Net, why error, err error) {
	s := &netSwitch{ended: make(chan struct{})}
	if _, why = s.Add("probe", ""); why == nil {
		return s, nil, nil
	}
	s.Close()
	n, err = Loopback()
	return n, why, err
}

// diskSize is the capacity of a host's disk, in bytes.
const diskSize = 16 << 20

// settle gives the host a thread in its own network and mount namespaces. They exist as
// long as that thread does, or any process that it started.
func (h *Host) settle(addr netip.Addr, dir string, ended <-chan struct{}) (tun *os.File, err error) {
	ready := make(chan error)
	alone(func() {
		ns := -1
		err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS)
		if err != nil {
			err = fmt.Errorf("new namespaces: %w", err)
		}
		if err == nil {
			tun, err = connect(addr)
		}
		if err == nil {
			ns, err = unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		}
		if err == nil && dir != "" {
			err = mount(dir)
		}
		h.dial = func(ctx context.Context, addr string) (net.Conn, error) { return dialFrom(ctx, ns, addr) }
		ready <- err
		if err == nil {
			h.serve(ended)
		}
		if ns >= 0 {
			_ = unix.Close(ns)
		}
	})
	return tun, <-ready
}

// serve runs the functions passed to [Host.Do].
func (h *Host) serve(ended <-chan struct{}) {
	for {
		select {
		case f := <-h.do:
			f()
		case <-ended:
			return
		}
	}
}

// mount mounts a small tmpfs at dir, which only this thread and its child processes see.
func mount(dir string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("mount namespace: %w", err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", diskSize)); err != nil {
		return fmt.Errorf("disk at %s: %w", dir, err)
	}
	return nil
}

// connect sets up the loopback and TUN interfaces of this thread's namespace. The returned
// file carries the packets of the TUN interface.
func connect(addr netip.Addr) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	r, err := unix.NewIfreq("eth0")
	if err == nil {
		r.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, r)
	}
	if err == nil {
		err = up(addr)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("interface: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "tun"), nil
}

// up configures the interfaces.
func up(addr netip.Addr) error {
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(s)
	mask := net.CIDRMask(subnet.Bits(), 32)
	for _, set := range []struct {
		dev  string
		what uint
		addr []byte
	}{
		{"eth0", unix.SIOCSIFADDR, addr.AsSlice()},
		{"eth0", unix.SIOCSIFNETMASK, mask},
		{"eth0", unix.SIOCSIFFLAGS, nil},
		{"lo", unix.SIOCSIFFLAGS, nil},
	} {
		r, err := unix.NewIfreq(set.dev)
		if err != nil {
			return err
		}
		if set.addr == nil {
			r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
		} else if err := r.SetInet4Addr(set.addr); err != nil {
			return err
		}
		if err := unix.IoctlIfreq(s, set.what, r); err != nil {
			return fmt.Errorf("%s: %w", set.dev, err)
		}
	}
	return nil
}

// dialFrom dials addr from within the network namespace ns.
func dialFrom(ctx context.Context, ns int, addr string) (conn net.Conn, err error) {
	done := make(chan struct{})
	alone(func() {
		defer close(done)
		if err = unix.Setns(ns, unix.CLONE_NEWNET); err == nil {
			conn, err = new(net.Dialer).DialContext(ctx, "tcp4", addr)
		}
	})
	<-done
	return conn, err
}

// alone runs f asynchronously on a dedicated thread, which exits when f returns.
func alone(f func()) {
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			f()
			return
		}
		// The main thread never exits. Keep it locked here, so that the new goroutine gets another
		// thread.
		found := make(chan struct{})
		go func() {
			runtime.LockOSThread()
			close(found)
			f()
		}()
		<-found
		runtime.UnlockOSThread()
	}()
}

// Bind configures cmd, which must not have started, to be killed when the thread that
// starts it exits.
func Bind(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
