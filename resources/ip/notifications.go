package ip

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// changeCounter tells whether any address of a namespace has changed, without listing the addresses. The kernel queues
// a notification as part of every change, so an empty queue shows that there was none. The socket is read only on
// demand, and therefore never wakes the process.
type changeCounter struct {
	mu        sync.Mutex
	fd        int
	count     uint64    // 0 while the socket is not open
	changedAt time.Time // when count last changed
}

// open subscribes to the address notifications of the calling thread's network namespace.
func (c *changeCounter) open() error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err == nil {
		c.fd, c.count = fd, 1
		// The smallest buffer is enough, because an overflow is reported too (netlink(7)).
		err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0),
			unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR}))
	}
	if err != nil {
		return fmt.Errorf("cannot subscribe to address changes: %w", err)
	}
	return nil
}

func (c *changeCounter) close() {
	if c.count != 0 {
		_ = unix.Close(c.fd)
	}
}

// read returns a positive number that differs from every earlier result if an address may have changed since then.
// No address has changed for at least the time quiet.
func (c *changeCounter) read() (count uint64, quiet time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var discard [1]byte
	for range maxDrained {
		if _, err := unix.Read(c.fd, discard[:]); errors.Is(err, unix.EAGAIN) {
			break
		}
		c.count, c.changedAt = c.count+1, time.Now()
	}
	return c.count, time.Since(c.changedAt)
}
