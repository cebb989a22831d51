package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
)

// WatchdogFacts describes this machine's watchdog devices. The facts are gathered without opening any device.
type WatchdogFacts struct {
	Devices []watchdog.Candidate
	Why     string // the reason why the devices could not be listed
	Name    string // the setting in node.yaml: a path, "auto" or "off"
	Virtual string // the evidence that this is a virtual machine; empty on bare metal
	Systemd watchdog.Systemd
	// MayStopOnReboot is set if watchdog.stop_on_reboot exists and is not 0. HaltsOnPanic is set if kernel.panic is 0.
	MayStopOnReboot, HaltsOnPanic bool
}

// lateFeedDivisor sets when a feed counts as late: after 1/lateFeedDivisor of the watchdog's timeout.
const lateFeedDivisor = 2

// checkWatchdog checks that the watchdog is usable, is being fed in time and has the requested timeout.
func (j *checker) checkWatchdog() {
	if j.facts.Daemon == nil {
		j.reportSkipped("watchdog: " + needsDaemonText + "; available on this machine: " + j.describeWatchdogDevices())
		return
	}
	d := j.facts.Daemon.Watchdog
	if !d.Wanted && !d.Open {
		j.checkNodeWithoutWatchdog()
		return
	}
	name := d.Device
	switch {
	case d.Error != "":
		j.report(name, Bad, "this node cannot start any group, because its watchdog cannot be used: "+d.Error,
			"fix that error; for details, check the log on this node: journalctl -u picket | grep watchdog")
	case d.Open && d.Mode == "granted" && d.FedMS*lateFeedDivisor > d.TimeoutMS:
		j.report(name, Bad, fmt.Sprintf("%s was last fed %v ago and resets this machine %v after the last feed: lease renewals are arriving late",
			name, millis(d.FedMS), millis(d.TimeoutMS)),
			"check the links, the leader and fsync latency (picket status); a slower timing profile allows more time")
	case d.Open && d.AskedMS != 0 && d.TimeoutMS != d.AskedMS:
		j.report(name, Warn, fmt.Sprintf("%s has a timeout of %v instead of the requested %v", name, millis(d.TimeoutMS), millis(d.AskedMS)),
			"wait for the next lease renewal; if the timeout does not change, the driver is rejecting it, so check the log on this node: journalctl -u picket | grep watchdog")
	}
	if d.Failures > 0 && d.Error == "" {
		j.report(name, Warn, fmt.Sprintf("%d writes to %s have failed since the daemon started", d.Failures, name),
			"check the driver's messages on this node: dmesg | grep -i watchdog")
	}
	if d.Nowayout {
		j.report(name, Warn, name+" cannot be disarmed once it is open (nowayout), so stopping the daemon resets this machine",
			"unless this is intended, load the driver with nowayout=0")
	}
	j.reportOKIfNoFindings(fmt.Sprintf("%s: timeout %v, %s; available on this machine: %s", name, millis(d.AskedMS), describeWatchdogState(d), j.describeWatchdogDevices()))
}

// describeWatchdogState describes whether and how the daemon feeds the watchdog.
func describeWatchdogState(d control.LocalWatchdog) string {
	switch {
	case !d.Open:
		return "disarmed while this node runs no groups"
	case d.Mode == "free":
		return fmt.Sprintf("timeout verified, fed unconditionally while this node runs no groups, last fed %v ago", millis(d.FedMS))
	}
	return fmt.Sprintf("timeout verified, fed only on lease renewal, last fed %v ago", millis(d.FedMS))
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// checkNodeWithoutWatchdog checks whether a node that uses no watchdog should have one.
func (j *checker) checkNodeWithoutWatchdog() {
	own, _ := j.localFenceFacts()
	switch {
	case j.facts.NoFence != "":
		j.reportSkipped(j.facts.NoFence)
	case !own.Owns:
		j.reportOK("this node needs no watchdog, because no group can run on it")
	case j.facts.Watchdog.Name == "off" && j.facts.Daemon.Watchdog.Configured:
		j.report("", Bad, "the cluster configuration specifies a watchdog for this node, but node.yaml has 'watchdog: off', so the node cannot run groups",
			"set 'watchdog: auto' in node.yaml and run picket reload; or remove the watchdog from the cluster configuration")
	case len(own.Held) == 0:
		j.reportOK("this node needs no watchdog, because all of its groups have 'proof: expiry' or 'proof: replication'")
	case len(own.Devices) == 0:
		j.reportSkipped("the cluster configuration specifies neither a watchdog nor a fence device for this node (available on this machine: " + j.describeWatchdogDevices() + ")")
	default:
		j.report("", Warn, "this node uses no watchdog, so if it loses power together with its BMC, failover is blocked until an operator confirms that it is off (available on this machine: "+j.describeWatchdogDevices()+")",
			"add '- watchdog: {}' under this node's 'fence:' in the cluster configuration; see docs/how-to/fencing.md")
	}
}

// describeWatchdogDevices lists this machine's watchdog devices, noting those that are unusable or held by
// another process.
func (j *checker) describeWatchdogDevices() string {
	w := j.facts.Watchdog
	if w.Why != "" {
		return "unknown, " + w.Why
	}
	if len(w.Devices) == 0 {
		return "no watchdog device"
	}
	var out []string
	for _, c := range w.Devices {
		s := c.Describe()
		switch {
		case c.Harmless != "":
			s += ", unusable: " + c.Harmless
		case len(c.Holders) > 0 && (j.facts.Daemon == nil || !c.HeldBy(j.facts.Daemon.PID)):
			s += ", in use by " + c.Holders[0].String()
		}
		out = append(out, s)
	}
	return strings.Join(out, "; ")
}

// checkWatchdogEvidence checks whether the other nodes would accept this node's watchdog as proof that the node
// is down.
func (j *checker) checkWatchdogEvidence() {
	if j.facts.Daemon == nil {
		j.reportSkipped("watchdog fencing: " + needsDaemonText)
		return
	}
	d := j.facts.Daemon.Watchdog
	if !d.Wanted && !d.Open || d.Error != "" {
		j.reportSkipped("watchdog fencing was not checked, because this node is not using a watchdog")
		return
	}
	consequence := "failover from this node is blocked until a BMC or an operator confirms that it is down"
	for _, code := range d.Doubts {
		text, remedy := j.explainWatchdogDistrust(code)
		j.report(d.Device, Warn, text+": "+consequence, remedy)
	}
	untested := Warn
	if len(d.Doubts) == 0 { // A failover relies on this watchdog, so a service runs twice if it does not fire.
		untested = Bad
		j.checkWatchdogKeepsRunning(d)
	}
	if d.MeasuredMS == 0 && !j.needsDrill(d.Device) {
		j.report(d.Device, untested, fmt.Sprintf("the watchdog has never been tested with this timeout; only its driver claims that it resets this machine within %v",
			millis(d.LongestMS)),
			j.drillRemedy())
	}
	j.reportOKIfNoFindings(fmt.Sprintf("the watchdog reset this machine after %v in a drill; failover starts at most %v after the last lease renewal, even if the BMC is down",
		millis(d.MeasuredMS), millis(d.BoundMS)))
}

// checkWatchdogKeepsRunning reports the kernel settings with which the watchdog stops while the machine can still answer.
func (j *checker) checkWatchdogKeepsRunning(d control.LocalWatchdog) {
	w := j.facts.Watchdog
	if w.MayStopOnReboot {
		j.report(d.Device, Bad, "the driver may stop the watchdog during a forced reboot, so a node whose reboot hangs would count as down",
			"add watchdog.stop_on_reboot=0 to the kernel's command line, and reboot")
	}
	pausesOnPanic := func(c watchdog.Candidate) bool {
		name := strings.ToLower(c.Identity + " " + c.Driver)
		return c.Path == d.Device && (strings.Contains(name, "ipmi") || strings.Contains(name, "hpwdt"))
	}
	if w.HaltsOnPanic && slices.ContainsFunc(w.Devices, pausesOnPanic) {
		j.report(d.Device, Bad, "after a kernel panic, the driver extends or stops the watchdog, and the kernel does not reboot",
			"set 'kernel.panic = 5' in /etc/sysctl.d/picket.conf, and run: sysctl kernel.panic=5")
	}
}

// drillRemedy returns the instructions for testing this node's watchdog in a drill.
func (j *checker) drillRemedy() string {
	return reason.New(reason.WatchdogUndrilled, "node", j.facts.Daemon.Node).Advice()
}

// needsDrill reports whether the driver of the device at path is unrecognized, so that only a drill can
// determine when the device resets the machine.
func (j *checker) needsDrill(path string) bool {
	for _, c := range j.facts.Watchdog.Devices {
		if times, _ := c.TimeoutsUntilReset(); c.Path == path {
			return times == 0
		}
	}
	return false
}

// explainWatchdogDistrust returns an explanation and a remedy, based on this machine's facts, for a reason code that
// disqualifies the watchdog as proof.
func (j *checker) explainWatchdogDistrust(code string) (text, remedy string) {
	switch code {
	case "WATCHDOG_SOFT":
		return "the watchdog is softdog, a kernel timer that cannot reset a hung kernel", "load the driver for a hardware watchdog"
	case "WATCHDOG_VIRTUAL":
		why := j.facts.Watchdog.Virtual
		if why == "" {
			why = "its watchdog is a model that hypervisors emulate"
		}
		return "this node is a virtual machine (" + why + "), and a watchdog does not reset a paused virtual machine", "configure a fence device that uses the hypervisor"
	case "WATCHDOG_CLOSES":
		return "the watchdog is disarmed whenever the device is closed, even if the daemon is killed", reason.New(reason.WatchdogCloses, "node", j.facts.Daemon.Node).Advice()
	case "WATCHDOG_SYSTEMD":
		problem, err := "systemd may be feeding the watchdog", j.facts.Watchdog.Systemd.CheckSettings()
		if settings, ok := errors.AsType[*watchdog.SettingsError](err); ok {
			return settings.Problem, settings.Remedy
		} else if err != nil {
			problem = err.Error()
		}
		return problem, "set RuntimeWatchdogSec, RebootWatchdogSec and KExecWatchdogSec to 0, then systemctl daemon-reexec"
	}
	if d := j.facts.Daemon.Watchdog; d.MeasuredMS == 0 && j.needsDrill(d.Device) {
		return "the reset time of the watchdog (" + d.Identity + ") is unknown, because its driver is not recognized and it has never been tested",
			j.drillRemedy()
	}
	return "the watchdog did not accept the requested timeout", "choose a timing profile with a timeout that it supports, or set 'watchdog' in node.yaml to another device"
}
