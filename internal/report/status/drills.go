package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/report/headline"
)

const (
	// drillConfirmTimeout is how long a drill may wait for fencing to be confirmed before it counts as failed.
	// drillRejoinTimeout is how long the node may take to rejoin; a server with a lot of memory tests it for
	// minutes while booting.
	drillConfirmTimeout = 3 * time.Minute
	drillRejoinTimeout  = 10 * time.Minute
)

// renderDrill returns the progress or the outcome of the fence device drill f.
func renderDrill(s *state.State, f *state.Fence, now time.Time) *control.Drill {
	d := &control.Drill{Node: string(f.Target.Node), State: control.DrillRunning}
	for _, x := range f.Devices {
		d.Devices = append(d.Devices, x.ID)
	}
	deviceNames, poweredOnAt := strings.Join(d.Devices, " and "), int64(0)
	cut := map[string]bool{}
	for _, a := range f.Attempts {
		switch {
		case a.Report == nil:
		case a.Op == fencing.OpOn && a.Report.Outcome == fencing.OutcomeOn && d.OnMS == 0:
			d.OnMS, poweredOnAt = max(1, a.Report.Took.Milliseconds()), a.DoneAt
		case a.Op == fencing.OpOff && f.ProvesOff(a):
			d.LoginMS = max(d.LoginMS, a.Report.Login.Milliseconds())
			d.OffMS = max(d.OffMS, a.Report.Power.Milliseconds())
			cut[a.Device] = cut[a.Device] || s.ProvesPowerCut(f, a)
		}
	}
	proven := 0
	for _, x := range f.Devices {
		if cut[x.ID] {
			proven++
		}
	}
	switch {
	case f.IsOpen():
		describeOpenDrill(d, f, deviceNames, now)
	case proven < len(f.Devices):
		describeFailedDrill(d, s, f, deviceNames)
	default:
		if f.PoweredOnAt > poweredOnAt && poweredOnAt > 0 {
			d.BackMS = f.PoweredOnAt - poweredOnAt
		}
		describeDrillAfterPowerCut(d, s, f, deviceNames, now)
	}
	return d
}

// describeOpenDrill describes a drill whose target has not yet been confirmed off.
func describeOpenDrill(d *control.Drill, f *state.Fence, deviceNames string, now time.Time) {
	d.Text = fmt.Sprintf("%s is about to be powered off with %s", d.Node, deviceNames)
	if n := len(f.Attempts); n > 0 {
		switch a := f.Attempts[n-1]; {
		case a.Report == nil:
			d.Text = fmt.Sprintf("%s is powering %s off with %s", a.Executor, d.Node, a.Device)
		case a.Report.Outcome == fencing.OutcomeOff:
			d.Text = fmt.Sprintf("%s reports that %s is off; waiting for its heartbeats to stop", a.Device, d.Node)
		default:
			d.Text = fmt.Sprintf("%s did not cut the power of %s: %s; %s is now resetting itself", a.Device, d.Node, a.Report.Detail, d.Node)
		}
	}
	if now.Sub(TimeFromLogMillis(f.At)) > drillConfirmTimeout {
		d.State = control.DrillFailed
		d.Text += fmt.Sprintf("; fencing is still not confirmed after %v", drillConfirmTimeout)
		d.Action = headline.Advice(reason.Remedy{reason.Do("check the console of " + d.Node), confirmFenceStep(d.Node)})
	}
}

// describeFailedDrill describes a drill that ended without proof that the devices cut the power.
func describeFailedDrill(d *control.Drill, s *state.State, f *state.Fence, deviceNames string) {
	d.State = control.DrillFailed
	d.Action = fmt.Sprintf("do not rely on %s: check that it is the fence device of %s and that its user is allowed to control power, then run: picket fence drill %s", deviceNames, d.Node, d.Node)
	d.Text = fmt.Sprintf("picket did not observe %s cutting the power of %s", deviceNames, d.Node)
	for _, a := range f.Attempts {
		switch r := a.Report; {
		case a.Op != fencing.OpOff || r == nil || s.ProvesPowerCut(f, a):
		case r.Outcome != fencing.OutcomeOff:
			d.Text = fmt.Sprintf("%s did not cut the power of %s: %s", a.Device, d.Node, r.Detail)
			return
		case r.AlreadyOff:
			d.Text = fmt.Sprintf("%s reported that %s was already off before the power-off command", a.Device, d.Node)
		case !f.ProvesOff(a):
			d.Text = fmt.Sprintf("%s powered off a machine that could not be identified as %s", a.Device, d.Node)
		default:
			d.Text = fmt.Sprintf("%s reported that %s was off, but %s kept running: the device controls either no machine or a different one", a.Device, d.Node, d.Node)
		}
	}
}

// describeDrillAfterPowerCut describes a drill that has cut the power. Its outcome depends on whether the node
// is powered on again and rejoins.
func describeDrillAfterPowerCut(d *control.Drill, s *state.State, f *state.Fence, deviceNames string, now time.Time) {
	d.Text = fmt.Sprintf("%s cut the power of %s: login took %s, power was off %s after the command", deviceNames, d.Node, formatSeconds(d.LoginMS), formatSeconds(d.OffMS))
	if d.OnMS > 0 {
		d.Text += ", power-on took " + formatSeconds(d.OnMS)
	}
	pendingDevice, _ := plan.PendingPowerOn(s, f)
	busy := slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 })
	n := s.Node(f.Target.Node)
	isProven := func(x state.FenceDevice) bool { return n != nil && n.Drilled.Covers(f.Devices, x) }
	switch {
	case f.PoweredOnAt > 0 && f.Identifies && !slices.ContainsFunc(f.Devices, isProven):
		d.State = control.DrillFailed
		d.Text += "; that is no proof of identity, because the machine or the device has changed, or the node came back too early"
		d.Action = "run: picket fence drill " + d.Node
	case f.PoweredOnAt > 0 && pendingDevice == "" && !busy:
		// A machine with two power supplies boots as soon as the first is on, so also wait for the other.
		d.State = control.DrillOK
		if d.BackMS > 0 {
			d.Text += ", and the node rejoined " + formatSeconds(d.BackMS) + " later"
		}
	case d.OnMS == 0 && pendingDevice == "" && !busy:
		d.State = control.DrillFailed
		d.Text += "; the node was not powered on again"
		d.Action = fmt.Sprintf("power %s on manually; for the cause, run: picket fence history", d.Node)
	case now.Sub(TimeFromLogMillis(f.DoneAt)) > drillRejoinTimeout:
		d.State = control.DrillFailed
		d.Text += fmt.Sprintf("; the node has not rejoined within %v", drillRejoinTimeout)
		d.Action = fmt.Sprintf("check the console of %s: it must boot unattended and start picket (systemctl enable picket)", d.Node)
	case d.OnMS == 0:
		d.Text += "; the node is being powered on"
	default:
		d.Text += "; waiting for the node to boot"
	}
}

func formatSeconds(ms int64) string { return fmt.Sprintf("%.1f s", float64(ms)/1000) }
