package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/harness"
)

// marginInterval is the time between two readings of the deadlines.
const marginInterval = 5 * time.Millisecond

// deadlineEntry is a value in the eBPF map of resources/deadline/addrfilter, whose layout is fixed.
type deadlineEntry struct {
	From, Until time.Duration
	Lock, Pad   uint32
}

// A marginWatch reads the deadlines that the kernel enforces, and keeps the shortest time that was left for each address.
type marginWatch struct {
	maps       map[ebpf.MapID]*ebpf.Map
	smallest   map[netip.Addr]time.Duration
	err        error
	quit, done chan struct{}
}

var mapIDPattern = regexp.MustCompile(`map_id:\s*(\d+)`)

// watchMargins starts to read the maps that the lab's daemons have open.
func watchMargins() *marginWatch {
	w := &marginWatch{maps: map[ebpf.MapID]*ebpf.Map{}, smallest: map[netip.Addr]time.Duration{}, quit: make(chan struct{}), done: make(chan struct{})}
	w.err = w.openMaps()
	go func() {
		defer close(w.done)
		for tick := time.Tick(marginInterval); w.err == nil; {
			select {
			case <-w.quit:
				return
			case <-tick:
				w.err = w.sample()
			}
		}
	}()
	return w
}

func (w *marginWatch) openMaps() error {
	for _, pid := range harness.DaemonPIDs() {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
		for _, f := range files {
			info, _ := os.ReadFile(f) // The descriptor may have been closed.
			match := mapIDPattern.FindSubmatch(info)
			if match == nil {
				continue
			}
			n, _ := strconv.Atoi(string(match[1]))
			if id := ebpf.MapID(n); w.maps[id] == nil {
				m, err := ebpf.NewMapFromID(id)
				if err != nil {
					return err
				}
				w.maps[id] = m
			}
		}
	}
	return nil
}

// sample reads the clock before the maps, so that a delay of this process cannot make a deadline appear to have passed.
func (w *marginWatch) sample() error {
	var now unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	for _, m := range w.maps {
		var key [16]byte
		var entry deadlineEntry
		entries := m.Iterate()
		for entries.Next(&key, &entry) {
			if entry.Until <= time.Duration(now.Nano()) {
				continue
			}
			addr, left := netip.AddrFrom16(key).Unmap(), entry.From-time.Duration(now.Nano())
			if before, ok := w.smallest[addr]; !ok || left < before {
				w.smallest[addr] = left
			}
		}
		err = errors.Join(err, entries.Err())
	}
	return err
}

// stop returns the smallest margin of each address that had a deadline.
func (w *marginWatch) stop() (map[netip.Addr]time.Duration, error) {
	close(w.quit)
	<-w.done
	for _, m := range w.maps {
		m.Close()
	}
	if w.err != nil {
		return nil, fmt.Errorf("read the address deadlines: %w", w.err)
	}
	return w.smallest, nil
}
