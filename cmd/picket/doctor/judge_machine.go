package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func (j *checker) checkClock() {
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

// requiredUnitSettings lists the properties that picket.service needs. Each entry has the value as "systemctl
// show" prints it, the consequence of a different value, and the unit file setting that fixes it.
var requiredUnitSettings = []struct{ prop, want, why, mend string }{
	{"KillMode", "process", "stopping the unit would kill this node's resources instead of stopping them gracefully", "KillMode=process"},
	{"Restart", "always", "the daemon is not restarted after a crash, so the node would be fenced", "Restart=always"},
	{"OOMScoreAdjust", "-1000", "the OOM killer can kill the daemon, so the node could be fenced", "OOMScoreAdjust=-1000"},
	{"Delegate", "yes", "processes that agents start do not get a control group that systemd leaves alone", "Delegate=yes"},
	{"OOMPolicy", "continue", "an OOM kill of a service also stops the daemon, so the node would be fenced", "OOMPolicy=continue"},
	{"FileDescriptorStoreMax", "4", "systemd does not keep the watchdog open if the daemon crashes", "FileDescriptorStoreMax=4"},
	// The watchdog period itself cannot be compared, because the daemon changes it at run time.
	{"TimeoutAbortUSec", "500ms", "a hung daemon is not killed and restarted, so the node would be fenced", "WatchdogSec=30s and TimeoutAbortSec=500ms"},
	{"LimitMEMLOCK", "infinity", "the daemon's memory cannot be locked", "LimitMEMLOCK=infinity"},
}

// inheritedLimitProps are the resource limits that administrators commonly raise for managed services. None of
// picket's units sets them.
var inheritedLimitProps = []string{"LimitNOFILESoft", "LimitNPROC", "LimitSTACKSoft", "LimitCORESoft"}

// isHigherLimit reports whether limit a is higher than limit b. Each is a number or "infinity", as "systemctl
// show" prints it.
func isHigherLimit(a, b string) bool {
	x, errA := strconv.ParseUint(a, 10, 64)
	y, errB := strconv.ParseUint(b, 10, 64)
	return errB == nil && (a == "infinity" || errA == nil && x > y)
}

// agentDepsTarget is the systemd target to which packages and administrators add the dependencies of resource
// agents.
const agentDepsTarget = "resource-agents-deps.target"

func (j *checker) checkUnit() {
	u := j.facts.Unit
	if u.Why != "" {
		j.reportSkipped(u.Why)
		return
	}
	if u.Props["LoadState"] != "loaded" {
		j.report("", Warn,
			"systemd has no picket.service (LoadState is "+u.Props["LoadState"]+"), so the daemon does not start at boot",
			"reinstall the package, or run make install")
		return
	}
	if j.facts.NoNode && j.facts.Daemon == nil {
		j.reportSkipped("picket.service was not checked; it is enabled when this machine becomes a cluster node")
		return
	}
	if s := u.Props["UnitFileState"]; s != "enabled" {
		j.report("", Warn, "picket.service is not enabled ("+s+"), so the daemon does not start at boot", "systemctl enable picket")
	}
	for _, path := range u.Files.Kept {
		text, remedy := u.Files.DescribeOverride(path)
		j.report(path, Warn, text, remedy)
	}
	switch changes := strings.Join(u.Files.Changes(), ", "); {
	case changes == "":
	case u.Files.Ours:
		j.report("files", Warn, "the installed systemd units are from a different version: "+changes, "picket reload")
	case u.Files.Packaged != "":
		j.report("files", Warn, "picket.service starts "+u.Files.Runs+" and overrides the units in "+u.Files.Packaged+" with: "+changes,
			"reinstall the package, or run make install")
	}
	for _, w := range requiredUnitSettings {
		if got, ok := u.Props[w.prop]; ok && got != w.want {
			j.report(w.prop, Warn, fmt.Sprintf("picket.service has %s=%s: %s", w.prop, got, w.why), "set "+w.mend+" in the unit; to see the current settings, run: systemctl cat picket")
		}
	}
	switch {
	case u.Launcher == "" && u.Props["NoNewPrivileges"] == "yes":
		j.report("NoNewPrivileges", Warn, "picket.service is sandboxed, but the daemon does not know that, so agents and scripts inherit the restrictions",
			"set Environment=PICKET_CONFINED=1 in the unit; to see the current settings, run: systemctl cat picket")
	case u.Launcher != "" && u.Launcher != "loaded":
		j.report("launcher", Warn, "picket-launcher.service is "+u.Launcher+", so a fallback launcher starts agents and scripts without that unit's settings",
			"systemctl unmask picket-launcher, or reinstall the package; then run: systemctl start picket-launcher")
	}
	for _, prop := range inheritedLimitProps {
		if own, theirs := u.Props[prop], u.ServiceLimits[prop]; u.Launcher == "loaded" && isHigherLimit(own, theirs) {
			limit := strings.TrimSuffix(prop, "Soft")
			j.report(limit, Warn, fmt.Sprintf("picket.service has %s=%s, but managed services get %s, because they inherit their limits from picket-launcher.service", limit, own, theirs),
				"if the limit is meant for managed services, set it on the launcher: systemctl edit picket-launcher, then systemctl restart picket-launcher")
		}
	}
	if after := u.Props["After"]; after != "" && !slices.Contains(strings.Fields(after), agentDepsTarget) {
		j.report("After", Warn, "picket.service is not ordered after "+agentDepsTarget+
			", so the dependencies of agents may start too late at boot and stop too early at shutdown",
			"set After="+agentDepsTarget+" and Wants="+agentDepsTarget+" in the unit; to see the current settings, run: systemctl cat picket")
	}
	if u.Needrestart {
		j.report("needrestart", Warn,
			"needrestart restarts the daemon when a library used by an agent or script is upgraded, which moves every group off this node",
			`echo '$nrconf{override_rc}{qr(^picket(-launcher.*|-services)?\.service$)} = 0;' > /etc/needrestart/conf.d/picket.conf`)
	}
	if u.Props["NeedDaemonReload"] == "yes" {
		j.report("", Warn, "picket.service has changed on disk, and systemd has not reloaded it", "systemctl daemon-reload")
	}
	j.reportOKIfNoFindings("picket.service is enabled and has the required settings")
}

func (j *checker) checkSleep() {
	s := j.facts.Sleep
	switch {
	case s.Why != "":
		j.reportSkipped(s.Why)
	case !s.Can:
		j.reportOK("the kernel supports neither suspend nor hibernation")
	case len(s.Open) > 0:
		text := "this machine can be suspended (" + strings.Join(s.Open, ", ") +
			"); a suspended node loses its groups or is fenced"
		j.report("", Warn, text, "systemctl mask sleep.target")
	default:
		j.reportOK("suspend and hibernation are disabled")
	}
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
			"run the daemon as root directly on the machine, or, if you are sure that the fence device controls this machine, set 'identity: trusted' on it")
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
		j.report(d.Path, Warn, fmt.Sprintf("%s has only %d MiB free", d.Path, d.Free>>20),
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
	case d.FsyncError != "":
		j.reportSkipped(d.FsyncError)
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
