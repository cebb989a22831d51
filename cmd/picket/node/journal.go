package node

import (
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// Journal writes one line to the log and to the event stream. What the clients' network does is damped like a link.
func (n *Node) Journal(j core.Journal) {
	if j.Kind == "link" {
		if shouldLog, _ := n.links.RecordChange(heartbeat.Path{Peer: ids.Node(j.Subject)}); !shouldLog {
			return
		}
	}
	n.writeJournal(j)
}

// journalNode writes what a part of this node has to say of it.
func (n *Node) journalNode(why reason.Reason) {
	n.writeJournal(core.Journal{Kind: "node", Subject: string(n.self), Reason: why, Text: why.Text()})
}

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
	case reason.Explain(j.Reason.Code).Severity < reason.Warning:
		n.log.Info(line)
	case ev.Group != "":
		n.log.Warn(line, "code", j.Reason.Code, "group", ev.Group)
	default:
		n.log.Warn(line, "code", j.Reason.Code)
	}
}

// report writes one line about this node to the log and to the event stream, with what helps.
func (n *Node) report(r reason.Reason) {
	ev := control.EventOf("node", r)
	ev.Time, ev.Node = n.opt.Now(), string(n.self)
	n.reportEvent(ev, r)
}

// reportEvent writes an event that says what a reason says, and a line of the log.
func (n *Node) reportEvent(ev control.Event, r reason.Reason) {
	n.events.Append(ev)
	switch text := ev.Text; reason.Explain(r.Code).Severity {
	case reason.Critical:
		n.log.Error(text, "code", r.Code, "action", r.Action())
	case reason.Warning:
		n.log.Warn(text, "code", r.Code, "action", r.Action())
	default:
		n.log.Info(text)
	}
}
