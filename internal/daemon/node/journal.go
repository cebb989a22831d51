package node

import (
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/report/status"
)

// Journal writes an entry to the daemon's log and the event stream. Entries about the client network are
// suppressed while it flaps, in the same way as those about a link.
func (n *Node) Journal(j core.Journal) {
	if j.Kind == "link" {
		if shouldLog, _ := n.links.RecordChange(heartbeat.Path{Peer: ids.Node(j.Subject)}); !shouldLog {
			return
		}
	}
	n.writeJournal(j)
}

// journalAboutSelf writes a journal entry about this node on behalf of one of its components.
func (n *Node) journalAboutSelf(why reason.Reason) {
	n.writeJournal(core.Journal{Kind: "node", Subject: string(n.self), Reason: why, Text: why.Text()})
}

// writeJournal writes an entry to the daemon's log and the event stream, without flap suppression. An entry
// that this node applies while catching up, or that predates this process, is not logged. It is only added to
// the event history, unless the events file already has it.
func (n *Node) writeJournal(j core.Journal) {
	ev := status.EventOf(j)
	if at := time.UnixMilli(j.At); j.History || j.At != 0 && at.Before(n.startedAt) {
		if ev.Time = at; j.Index == 0 || j.Index > n.eventsFile.Known {
			n.events.AppendHistory(ev)
		}
		return
	}
	if at := time.UnixMilli(j.Proposed); j.Proposed != 0 && at.Before(ev.Time) && n.leaderless.WasLeaderlessAt(at) {
		ev.Time = at
	}
	n.events.Append(ev)
	line := j.Line
	if line == "" {
		line = j.Text
	}
	switch {
	case j.Reason.Code.Severity() < reason.Warning:
		n.log.Info(line)
	case ev.Group != "":
		n.log.Warn(line, "code", j.Reason.Code, "group", ev.Group)
	default:
		n.log.Warn(line, "code", j.Reason.Code)
	}
}

// report writes a message about this node, with its remedy, to the daemon's log and the event stream.
func (n *Node) report(r reason.Reason) {
	ev := control.NewEvent("node", r)
	ev.Time, ev.Node = n.opt.Now(), string(n.self)
	n.reportEvent(ev, r)
}

// reportEvent appends ev to the event stream and logs its text with the severity, code and remedy of r.
func (n *Node) reportEvent(ev control.Event, r reason.Reason) {
	n.events.Append(ev)
	switch text := ev.Text; r.Code.Severity() {
	case reason.Critical:
		n.log.Error(text, "code", r.Code, "action", r.Advice())
	case reason.Warning:
		n.log.Warn(text, "code", r.Code, "action", r.Advice())
	default:
		n.log.Info(text)
	}
}

// IsBootAnnounced reports whether the Raft log records the current boot of this machine.
func (n *Node) IsBootAnnounced() bool {
	s := n.cluster.State()
	self := s.Node(n.self)
	return self != nil && self.Up.Boot == n.host.Boot
}
