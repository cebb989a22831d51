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

// observe tells what this machine has at this moment: every address, and every mount of the shared disk. It asks the
// kernel, never picket, and no more than it must: the machine has one slow core.
func observe() (*proto.Observation, error) {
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

// sharedDiskMounts lists where the shared disk is mounted (proc_pid_mountinfo(5)).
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

// runDiskWriter plays the service that uses the shared disk: while the disk is mounted at its place, it appends a record
// twice a second, each synced. It holds no file open in between, so that it hinders no umount.
func runDiskWriter(node, boot string) {
	var seq uint64
	for ; ; time.Sleep(400 * time.Millisecond) {
		at, err := sharedDiskMounts()
		if err != nil || len(at) == 0 {
			continue
		}
		// O_CREATE could make the file on the root when the umount comes between: only the shared disk is written.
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

// currentEpoch is that of the grant under which this machine runs its group, as its record of what may run says; 0 without.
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
