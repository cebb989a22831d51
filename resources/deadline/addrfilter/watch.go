package addrfilter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// checkInterval is how often Watch looks for detached and displaced programs, for which the kernel sends no event.
	checkInterval = 3 * time.Second
	// checkPause is the least time between two checks. It limits the cost of a burst of link events.
	checkPause = 20 * time.Millisecond
	// retirePause delays the check that follows a retirement, so that one check serves many addresses of a switchover. That check
	// lifts the block on a machine that also has the address on lo, as a real server of a load balancer does.
	retirePause = 100 * time.Millisecond
)

// Watch keeps the programs first on every interface, until ctx is canceled or the filter is closed. It calls report with
// an error when it can no longer do so, and with nil when it can again. A successful repair is not reported.
func (f *Filter) Watch(ctx context.Context, report func(error)) { f.watch(ctx, checkInterval, report) }

func (f *Filter) watch(ctx context.Context, interval time.Duration, report func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var changed <-chan struct{}
	failing := f.incomplete != nil
	for ctx.Err() == nil {
		var err error
		if changed == nil {
			changed, err = linkEvents(ctx)
		}
		if coverErr := eachInterface(ctx, f.Cover); coverErr != nil {
			err = explain(coverErr)
		}
		if errors.Is(err, errClosed) {
			return
		}
		if failing != (err != nil) {
			failing = err != nil
			report(err)
		}
		f.table.tendRetired()
		time.Sleep(checkPause)
		select {
		case <-ctx.Done():
		case <-time.After(interval):
		case <-f.table.hasNewRetired:
			time.Sleep(retirePause)
		case _, open := <-changed:
			if !open {
				changed = nil
			}
		}
	}
}

// linkEvents returns a channel that becomes ready when an interface may have changed. The channel is closed when ctx is
// canceled or the socket fails.
func linkEvents(ctx context.Context) (<-chan struct{}, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err == nil {
		if err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: unix.RTMGRP_LINK}); err != nil {
			_ = unix.Close(fd)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot watch for new network interfaces: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "link events")
	changed := make(chan struct{}, 1)
	go func() {
		defer close(changed)
		defer socket.Close()
		defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
		for {
			// The contents do not matter, so neither does an overflow.
			if _, err := socket.Read(make([]byte, 1)); err != nil && !errors.Is(err, unix.ENOBUFS) {
				return
			}
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	}()
	return changed, nil
}
