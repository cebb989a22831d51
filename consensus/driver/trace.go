package driver

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/picket-ha/picket/consensus/core"
)

// trace logs one line per event and action at debug level, so that a slow failover can be analyzed afterward.
// The "at" attribute is Options.Clock in nanoseconds, which is more precise than the log's timestamp and is
// comparable across processes on one machine. Frequent and uninformative items, such as ticks, heartbeats and
// the loop's routine reports, are omitted.
func (d *Driver) trace(dir string, x any) {
	if !d.opts.Logger.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	switch batch := x.(type) {
	case core.AppliedBatch:
		for i := range batch.Entries {
			d.trace(dir, batch.At(i))
		}
	case core.Batch:
		for _, ev := range batch {
			d.trace(dir, ev)
		}
	}
	what := describeForTrace(x)
	if what == "" {
		return
	}
	d.opts.Logger.Debug("trace", "at", int64(d.opts.Clock()), "dir", dir, "what", what)
}

// describeForTrace returns a short description of an event or action, or "" if it should not be traced.
func describeForTrace(x any) string {
	switch x := x.(type) {
	case core.Applied:
		return fmt.Sprintf("applied %T index=%d ok=%t", x.Entry.Cmd, x.Index, x.Result.OK())
	case core.Propose:
		return fmt.Sprintf("propose %T id=%d", x.Cmd, x.ID)
	case core.Proposed:
		return fmt.Sprintf("proposed id=%d ok=%t", x.ID, x.OK)
	case core.Run:
		return fmt.Sprintf("run %s %s", x.Request.Op, x.Request.Resource)
	case core.RunDone:
		return fmt.Sprintf("ran %s %s ok=%t", x.Result.Op, x.Result.Resource, x.Result.Err == "")
	case core.Prepare:
		return fmt.Sprintf("prepare %s", x.Resource.ID)
	case core.Send:
		return fmt.Sprintf("send %s to=%s", describeMessage(x.Msg), x.To)
	case core.Received:
		return fmt.Sprintf("received %s from=%s", describeMessage(x.Msg), x.From)
	case core.Power:
		return fmt.Sprintf("power %s %s n=%d", x.Op, x.Node, x.N)
	case core.PowerDone:
		return fmt.Sprintf("powered %s n=%d took=%s", x.Report.Op, x.N, x.Report.Took)
	case core.GateAnswer:
		return fmt.Sprintf("gate answer ok=%t", x.OK)
	case core.IdentifyDisks:
		return fmt.Sprintf("look at the disks of %s", x.Group)
	case core.DisksIdentified:
		return fmt.Sprintf("%d disks seen of %s", len(x.Disks), x.Group)
	case core.DiskFound:
		return fmt.Sprintf("disk found %s", x.Disk.Device)
	case core.DiskAnswer:
		return fmt.Sprintf("disk answer ok=%t", x.OK)
	case core.Leadership:
		return fmt.Sprintf("leadership %q term=%d", x.Leader, x.Term)
	case core.GateAsked:
		return "gate asked"
	case core.Verify:
		return "verify"
	case core.Verified:
		return fmt.Sprintf("verified ok=%t", x.OK)
	case core.Barrier:
		return "barrier"
	case core.BarrierDone:
		return fmt.Sprintf("barrier done ok=%t", x.OK)
	case core.NotifyCommit:
		return "push"
	case core.Record:
		return "record"
	case core.WatchdogHold:
		return fmt.Sprintf("watchdog hold adopt=%t", x.Adopt)
	case core.WatchdogReady:
		return fmt.Sprintf("watchdog ready ok=%t at=%d", x.OK, int64(x.At))
	case core.WatchdogFeed:
		return fmt.Sprintf("watchdog feed sent=%d", int64(x.Sent))
	case core.ExtendAddresses:
		return fmt.Sprintf("extend until=%d groups=%d", int64(x.Until), len(x.Groups))
	case core.WatchdogRelax:
		return "watchdog relax"
	case core.WatchdogFacts:
		return fmt.Sprintf("watchdog facts known=%t", x.Facts != nil)
	case core.ProcessDelayed:
		return fmt.Sprintf("late %s", x.By)
	case core.ConnectionRefused:
		return fmt.Sprintf("refused %s %t", x.Peer, x.Is)
	}
	return ""
}

// describeMessage returns a short description of a message's payload.
func describeMessage(m core.Message) string {
	switch {
	case m.Report != nil:
		return "report"
	case m.Renew != nil:
		return fmt.Sprintf("renew k=%d", m.Renew.Renewal.K)
	case m.Renewed != nil:
		return fmt.Sprintf("renewed k=%d index=%d", m.Renewed.K, m.Renewed.Index)
	case m.Ask != nil:
		return "ask"
	case m.Stand != nil:
		return fmt.Sprintf("stand ok=%t", m.Stand.OK)
	case m.Ready != nil:
		return fmt.Sprintf("ready for %s", m.Ready.Group)
	case m.EarlierRounds != nil:
		return fmt.Sprintf("earlier rounds ago=%s", m.EarlierRounds.Ago)
	case m.Checksum != nil:
		return fmt.Sprintf("checksum index=%d", m.Checksum.Index)
	case m.Reach != nil:
		return "reach"
	case m.ClientCheck != nil:
		return "client check"
	case m.Unanswered > 0:
		return "unanswered check"
	case m.Poll != nil:
		return fmt.Sprintf("poll answer=%t", m.Poll.Beat != nil)
	case m.Notice != nil:
		return fmt.Sprintf("notice term=%d stops=%d", m.Notice.Term, len(m.Notice.Stops))
	case len(m.Cleans) > 0:
		return fmt.Sprintf("cleans %d groups", len(m.Cleans))
	}
	return "devices"
}
