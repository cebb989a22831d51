package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func (j *checker) checkClockSync() {
	if j.facts.Clock == nil {
		j.reportSkipped("the kernel does not report whether its clock is synchronized")
		return
	}
	if !j.facts.Clock.Synchronised {
		j.report("", Warn,
			"the system clock is not synchronized; certificates and log timestamps depend on it, but leases do not",
			"enable chrony or systemd-timesyncd")
		return
	}
	j.reportOK(fmt.Sprintf("the system clock is synchronized to within %v", j.facts.Clock.MaxError.Round(time.Millisecond)))
}

func (j *checker) checkRealtime() {
	if j.facts.Daemon == nil {
		j.reportSkipped("realtime scheduling and memory locking: " + needsDaemonText)
		return
	}
	r := j.facts.Daemon.Realtime
	if !r.Wanted {
		j.report("", Warn, "node.yaml disables realtime scheduling and memory locking, so high load can delay heartbeats",
			"set 'realtime: auto' in node.yaml, then run: picket reload")
		return
	}
	if r.Urgent == 0 {
		j.report("", Warn,
			fmt.Sprintf("the daemon does not have realtime scheduling (RLIMIT_RTPRIO is %d), so high load can delay heartbeats", r.RTPrioLimit),
			"set LimitRTPRIO=1 in the systemd unit, or grant CAP_SYS_NICE; in a container, the host must allow it")
	}
	if !r.Locked {
		j.report("", Warn,
			fmt.Sprintf("the daemon's memory is not locked (RLIMIT_MEMLOCK is %d bytes), so it can be swapped out", r.MemlockLimit),
			"set LimitMEMLOCK=infinity in the systemd unit, or grant CAP_IPC_LOCK")
	}
	j.reportOKIfNoFindings(fmt.Sprintf("%d of %d threads have realtime scheduling, and the daemon's memory is locked", r.Urgent, r.Threads))
}

func (j *checker) checkUUID() {
	readable := j.facts.UUID
	if j.facts.Daemon != nil {
		readable = j.facts.Daemon.UUID
	}
	if own, known := j.localFenceFacts(); !readable && known && len(own.Devices) == 0 {
		j.reportOK("this machine's DMI UUID is unreadable, but only a fence device would need it")
		return
	}
	if !readable {
		j.report("", Warn, "this machine's DMI UUID is unreadable, so the cluster cannot verify that a BMC belongs to this machine",
			"run the daemon as root directly on the machine, or prove the identity of its fence devices with 'picket fence drill'")
		return
	}
	j.reportOK("this machine's DMI UUID is readable")
}

// File systems that are unsuitable for the state directory, because they lose their contents on reboot or can
// stall when the network does.
var (
	volatileFileSystems = []string{"tmpfs", "ramfs", "hugetlbfs"}
	networkFileSystems  = []string{"nfs", "nfs4", "cifs", "smb2", "smb3", "9p", "ceph", "fuse", "afs", "virtiofs"}
)

// checkStateFiles reports the problems that the daemon has detected with its own files.
func (j *checker) checkStateFiles() {
	if j.facts.Status == nil || j.facts.Daemon == nil {
		return
	}
	for _, c := range j.facts.Status.Conditions {
		level, relevant := map[string]Level{string(reason.FilesGone): Bad, string(reason.FilesRewritten): Warn}[c.Code]
		if relevant && c.Subject == j.facts.Daemon.Node {
			j.report("", level, c.Text, c.Action)
		}
	}
}

func (j *checker) checkDisk() {
	j.checkStateFiles()
	d := j.facts.Disk
	if d == nil {
		j.reportSkipped(j.facts.NoDisk)
		return
	}
	switch {
	case slices.Contains(volatileFileSystems, d.Kind):
		j.report(d.Path, Bad, d.Path+" is on "+d.Kind+", so a reboot erases this node's vote and Raft log", "move the state directory to a local disk")
	case slices.Contains(networkFileSystems, d.Kind):
		j.report(d.Path, Bad, d.Path+" is on "+d.Kind+", a network file system, so a network stall also prevents this node from voting", "move the state directory to a local disk")
	case d.Kind == "overlay":
		j.report(d.Path, Warn, d.Path+" is on an overlay file system, as in a container, and is lost when the container is removed", "mount a persistent volume there")
	}
	switch {
	case d.Free < freeSpaceBadThreshold:
		j.report(d.Path, Bad, fmt.Sprintf("%s has only %d MiB free; a node that runs out of disk space gives up its groups", d.Path, d.Free>>20), "free up disk space")
	case d.Free < freeSpaceWarnThreshold:
		j.report(d.Path, Warn, fmt.Sprintf("%s has only %d MiB free, and should have at least %d MiB", d.Path, d.Free>>20, freeSpaceWarnThreshold>>20),
			"free up disk space; a node that runs out of it gives up its groups")
	}
	j.reportOKIfNoFindings(fmt.Sprintf("%s is on %s with %d MiB free", d.Path, d.Kind, d.Free>>20))
}

func (j *checker) checkFsync() {
	d := j.facts.Disk
	switch {
	case d == nil:
		j.reportSkipped(j.facts.NoDisk)
		return
	case d.RefusesWrites:
		j.report(d.Path, Bad, d.FsyncError, "repair the disk or free up space; the kernel log may name the cause")
		return
	case d.FsyncError != "":
		j.reportSkipped(d.FsyncError + "; run the command as root")
		return
	case len(d.Fsync) == 0:
		j.reportSkipped("fsync latency was not measured")
		return
	}
	s := slices.Clone(d.Fsync)
	slices.Sort(s)
	median, slowest := s[len(s)/2], s[len(s)-1]
	text := fmt.Sprintf("fsync latency is %v (median), with a maximum of %v in %d writes", median.Round(100*time.Microsecond),
		slowest.Round(100*time.Microsecond), len(s))
	switch {
	case median > fsyncBadThreshold:
		j.report(d.Path, Bad, text+"; every failover waits for several such writes, and a leader with this disk may have to step down", "find out what else is writing to the disk (iostat -x 1), or move the state directory to another disk")
	case median > fsyncWarnThreshold || slowest > fsyncBadThreshold:
		j.report(d.Path, Warn, text+"; this delays every failover and every change to the cluster", "find out what else is writing to the disk (iostat -x 1), or use a slower timing profile")
	default:
		j.reportOK(text)
	}
}
