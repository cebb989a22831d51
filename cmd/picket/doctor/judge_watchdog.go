package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing/watchdog"
)

// WatchdogFacts is what this machine says of its watchdogs, none of which was opened.
type WatchdogFacts struct {
	Devices []watchdog.Candidate
	Why     string // why they could not be listed
	Name    string // of node.yaml: a path, auto or off
	Virtual string // why this machine counts as virtual; "" for bare metal
	Systemd watchdog.Systemd
}

// lateFeed is the part of its timeout (one half) after which a watchdog without a feed is reported.
const lateFeed = 2

// watchdog judges the device: is there one, who holds it, does it do what it was asked for.
func (j *judge) watchdog() {
	if j.f.Daemon == nil {
		j.skip("what the daemon does with a watchdog: " + needsDaemon + "; this machine has: " + j.devices())
		return
	}
	d := j.f.Daemon.Watchdog
	if !d.Wanted && !d.Open {
		j.withoutWatchdog()
		return
	}
	name := d.Device
	switch {
	case d.Error != "":
		text, mend, _ := strings.Cut(d.Error, ": ")
		if mend == "" {
			mend = "look at: journalctl -u picket | grep watchdog"
		}
		j.say(name, Bad, "the watchdog cannot be used: "+text+"; this node starts nothing without it", mend)
	case d.Open && d.Mode == "granted" && d.FedMS*lateFeed > d.TimeoutMS:
		j.say(name, Bad, fmt.Sprintf("%s was fed %v ago and resets this machine %v after its last feed: grants of the lease do not come in time",
			name, millis(d.FedMS), millis(d.TimeoutMS)),
			"look at picket status: links, leader and fsync; a slower timing profile gives more time")
	case d.Open && d.AskedMS != 0 && d.TimeoutMS != d.AskedMS:
		j.say(name, Warn, fmt.Sprintf("%s runs with a timeout of %v, and %v is asked for", name, millis(d.TimeoutMS), millis(d.AskedMS)),
			"wait for the next grant that feeds it; if it stays so the driver refuses it: journalctl -u picket | grep watchdog")
	}
	if d.Failures > 0 && d.Error == "" {
		j.say(name, Warn, fmt.Sprintf("%d writes to %s failed since the daemon started", d.Failures, name),
			"look at the device's driver: dmesg | grep -i watchdog")
	}
	if d.Nowayout {
		j.say(name, Warn, name+" cannot be disarmed once it is open (nowayout): stopping picket resets this machine",
			"load its driver with nowayout=0, unless you want just that")
	}
	j.fine(fmt.Sprintf("%s: timeout %v, %s; this machine has: %s", name, millis(d.AskedMS), watchdogState(d), j.devices()))
}

// watchdogState says whether and how the daemon feeds the watchdog.
func watchdogState(d control.LocalWatchdog) string {
	switch {
	case !d.Open:
		return "disarmed while this node owns nothing"
	case d.Mode == "free":
		return fmt.Sprintf("read back, fed freely while this node owns nothing, %v ago", millis(d.FedMS))
	}
	return fmt.Sprintf("read back, fed for grants of the lease only, %v ago", millis(d.FedMS))
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// withoutWatchdog judges a node that the cluster file gives no watchdog.
func (j *judge) withoutWatchdog() {
	own, _ := j.own()
	switch {
	case j.f.NoFence != "":
		j.skip(j.f.NoFence)
	case !own.Owns:
		j.ok("this node may own nothing: it needs no watchdog")
	case j.f.Watchdog.Name == "off" && j.f.Daemon.Watchdog.Configured:
		j.say("", Bad, "the cluster file gives this node a watchdog and node.yaml says watchdog: off: it gets no group",
			"watchdog: auto in node.yaml, then picket reload; or take it out of the cluster file")
	case len(own.Held) == 0:
		j.ok("this node needs no watchdog: all of its groups have 'proof: expiry'")
	case len(own.Devices) == 0:
		j.skip("this node has no watchdog in the cluster file, and no fence device (this machine has: " + j.devices() + ")")
	default:
		j.say("", Warn, "no watchdog guards this node: when its power and its BMC fail together, what it owned is held until an operator confirms (this machine has: "+j.devices()+")",
			"- watchdog: {} below fence: of this node in the cluster file: docs/how-to/fencing.md")
	}
}

// devices lists what this machine has, with who holds it.
func (j *judge) devices() string {
	w := j.f.Watchdog
	if w.Why != "" {
		return "not known, " + w.Why
	}
	if len(w.Devices) == 0 {
		return "no watchdog device"
	}
	var out []string
	for _, c := range w.Devices {
		s := c.Describe()
		switch {
		case c.Harmless != "":
			s += ", of no use: " + c.Harmless
		case len(c.Holders) > 0 && (j.f.Daemon == nil || !c.HeldBy(j.f.Daemon.PID)):
			s += ", held by " + c.Holders[0].String()
		}
		out = append(out, s)
	}
	return strings.Join(out, "; ")
}

// watchdogEvidence judges whether other nodes accept the watchdog as proof that this node is dead.
func (j *judge) watchdogEvidence() {
	if j.f.Daemon == nil {
		j.skip("whether the watchdog's evidence counts: " + needsDaemon)
		return
	}
	d := j.f.Daemon.Watchdog
	if !d.Wanted && !d.Open || d.Error != "" {
		j.skip("there is no watchdog whose evidence could count")
		return
	}
	held := "what this node owned is held until a BMC or an operator proves it dead"
	for _, code := range d.Doubts {
		text, mend := j.explainDoubt(code)
		j.say(d.Device, Warn, text+": "+held, mend)
	}
	if d.MeasuredMS == 0 && !j.needsDrill(d.Device) {
		j.say(d.Device, Warn, fmt.Sprintf("the watchdog was never drilled with this timeout: that it resets this machine within %v is its driver's word",
			millis(d.LongestMS)),
			j.drill())
	}
	j.fine(fmt.Sprintf("a drill reset this machine after %v; the others take over %v after its last lease at the latest, even with a dead BMC",
		millis(d.MeasuredMS), millis(d.BoundMS)))
}

// drill says how this node's watchdog is drilled.
func (j *judge) drill() string {
	return reason.New(reason.WatchdogUndrilled, "node", j.f.Daemon.Node).Action()
}

// needsDrill reports whether only a drill can tell when the device resets the machine, because its driver is not known.
func (j *judge) needsDrill(path string) bool {
	for _, c := range j.f.Watchdog.Devices {
		if times, _ := c.Resets(); c.Path == path {
			return times == 0
		}
	}
	return false
}

// explainDoubt explains one code with what this machine shows.
func (j *judge) explainDoubt(code string) (text, mend string) {
	switch code {
	case "WATCHDOG_SOFT":
		return "its watchdog is softdog, a timer of the kernel: it does not reset a kernel that hangs", "load the driver of a hardware watchdog"
	case "WATCHDOG_VIRTUAL":
		why := j.f.Watchdog.Virtual
		if why == "" {
			why = "its watchdog is one that hypervisors emulate"
		}
		return "it is a virtual machine (" + why + "), and a paused one is not reset", "give it a fence device that its hypervisor answers"
	case "WATCHDOG_CLOSES":
		return "its watchdog is disarmed by any close: a daemon that is killed disarms it", reason.New(reason.WatchdogCloses, "node", j.f.Daemon.Node).Action()
	case "WATCHDOG_SYSTEMD":
		if err := j.f.Watchdog.Systemd.Safe(); err != nil {
			text, mend, _ := strings.Cut(err.Error(), ": ")
			return text, mend
		}
		return "systemd may feed the watchdog itself", "set RuntimeWatchdogSec, RebootWatchdogSec and KExecWatchdogSec to 0, then systemctl daemon-reexec"
	}
	if d := j.f.Daemon.Watchdog; d.MeasuredMS == 0 && j.needsDrill(d.Device) {
		return "nobody knows when its watchdog (" + d.Identity + ") resets the machine: its driver is not known, and it was never drilled",
			j.drill()
	}
	return "its watchdog did not take the timeout that it was asked for", "choose a timing profile whose timeout it takes, or another device: watchdog in node.yaml"
}
