package netlab

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// netns is a network namespace that an open file keeps alive. If the namespace has no processes, closing the
// file destroys it along with its interfaces.
type netns struct {
	name string
	file *os.File
}

// newNetns creates a network namespace without processes. It does so on a locked thread that it never unlocks.
// The runtime discards that thread when the goroutine exits, so no other code can run in the namespace by
// accident.
func newNetns(name string) (*netns, error) {
	type result struct {
		f   *os.File
		err error
	}
	c := make(chan result, 1)
	go func() {
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			c <- result{nil, fmt.Errorf("make the namespace of %s: %w", name, err)}
			return
		}
		f, err := os.Open("/proc/thread-self/ns/net")
		c <- result{f, err}
	}()
	r := <-c
	if r.err != nil {
		return nil, r.err
	}
	return &netns{name: name, file: r.f}, nil
}

// openProcessNetns opens the network namespace of a process.
func openProcessNetns(name string, pid int) (*netns, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, fmt.Errorf("open the namespace of %s: %w", name, err)
	}
	return &netns{name: name, file: f}, nil
}

// do runs f in the namespace. Sockets that f opens belong to the namespace, but goroutines that f starts run
// outside it. A nil n stands for the supervisor's own namespace, which is the switch.
func (n *netns) do(f func() error) error {
	if n == nil {
		return f()
	}
	c := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked; see newNetns
		if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET); err != nil {
			c <- fmt.Errorf("enter the namespace of %s: %w", n.name, err)
			return
		}
		c <- f()
	}()
	return <-c
}

// path returns a path that ip(8) accepts as its netns argument.
func (n *netns) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.file.Fd()) }

func (n *netns) label() string {
	if n == nil {
		return "switch"
	}
	return n.name
}

func (n *netns) close() {
	if n != nil {
		n.file.Close()
	}
}
