package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// observeAddrsAndMounts returns the machine's current IPv4 addresses and mounts of the shared disk. It queries the kernel,
// never picket, and does as little as possible because the machine has one slow core.
func observeAddrsAndMounts() (*proto.Observation, error) {
	s := &proto.Observation{Now: time.Now().UnixNano()}
	rib, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_INET)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	msgs, err := syscall.ParseNetlinkMessage(rib)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, m := range msgs {
		if m.Header.Type != syscall.RTM_NEWADDR {
			continue
		}
		attrs, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, fmt.Errorf("list addresses: %w", err)
		}
		for _, a := range attrs {
			if a.Attr.Type == syscall.IFA_LOCAL {
				s.Addrs = append(s.Addrs, net.IP(a.Value).String())
			}
		}
	}
	if s.Mounts, err = sharedDiskMounts(); err != nil {
		return nil, err
	}
	return s, nil
}

// sharedDiskMounts returns the mount points of the shared disk (see proc_pid_mountinfo(5)).
func sharedDiskMounts() (at []string, err error) {
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	for _, l := range strings.Split(string(b), "\n") {
		before, after, ok := strings.Cut(l, " - ")
		f, g := strings.Fields(before), strings.Fields(after)
		if ok && len(f) > 4 && len(g) > 1 && (g[1] == proto.SharedDisk || g[1] == proto.ServedDisk) {
			at = append(at, f[4])
		}
	}
	return at, nil
}

// runDiskWriter simulates the service that uses the shared disk. While the disk is mounted, it synchronously
// appends a record every 400 ms. It keeps no file open in between, so that it does not block an unmount.
func runDiskWriter(node, boot string) {
	var seq uint64
	for ; ; time.Sleep(400 * time.Millisecond) {
		at, err := sharedDiskMounts()
		if err != nil || len(at) == 0 {
			continue
		}
		// Do not use O_CREATE: if the disk has just been unmounted, that would create the file on the root file
		// system.
		f, err := os.OpenFile(at[0]+"/"+proto.RecordFile, os.O_APPEND|os.O_WRONLY|syscall.O_DSYNC, 0)
		if err != nil {
			continue
		}
		seq++
		line, err := json.Marshal(proto.DiskRecord{Node: node, Boot: boot, Epoch: currentEpoch(), Seq: seq})
		if err == nil {
			_, _ = f.Write(append(line, '\n'))
		}
		f.Close()
	}
}

// currentEpoch returns the epoch under which this machine runs its group according to picket's run record, or 0
// if there is none.
func currentEpoch() uint64 {
	b, err := os.ReadFile("/run/picket/run.json")
	if err != nil {
		return 0
	}
	var r struct {
		Entries []struct {
			Epoch uint64 `json:"epoch"`
		} `json:"entries"`
	}
	if json.Unmarshal(b, &r) != nil || len(r.Entries) == 0 {
		return 0
	}
	return r.Entries[0].Epoch
}
