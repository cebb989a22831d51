package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/headline"
)

// maxConditions is the maximum number of conditions that are listed with the label "also".
const maxConditions = 8

// maxHeadlines is the maximum number of headlines at the top of the status without --all.
const maxHeadlines = 4

// actionPrefixes maps the urgency of a headline to the prefix of its recommended action.
var actionPrefixes = map[string]string{
	control.ActNow:  markAsCritical("ACT NOW") + ": ",
	control.ActSoon: markAsWarning("ACT SOON") + ": ",
}

// renderHeadline renders what happened, why, and what to do, with each statement and each step on a line of its own.
func renderHeadline(b *strings.Builder, h control.Headline, now time.Time) {
	mark := map[string]func(string) string{control.ActNow: markAsCritical, control.ActWait: markAsWarning, control.ActSoon: markAsWarning}[h.Act]
	if mark == nil {
		mark = bold
	}
	text := mark(display.Line(h.Text))
	for _, c := range h.Codes {
		text += " " + bracketReasonCode(c)
	}
	if !h.Since.IsZero() && len(h.Codes) > 0 {
		text += faint(" for " + formatSince(h.Since, now))
	} else if !h.Since.IsZero() {
		text += faint(" (" + formatSince(h.Since, now) + " ago)")
	}
	b.WriteString(hangingLine("", text))
	for _, statement := range h.Why {
		b.WriteString(hangingLine(" * ", display.Line(statement)))
	}
	if h.Act == control.ActWait {
		b.WriteString(hangingLine(".. ", bold(headline.DescribeWait(now, time.Duration(h.DeadlineMS)*time.Millisecond))))
	}
	harmless, risky := h.Remedy.Split()
	urgency := actionPrefixes[h.Act]
	for _, step := range harmless {
		b.WriteString(hangingLine("-> ", urgency+bold(display.Line(step.String()))))
		urgency = ""
	}
	for _, step := range risky {
		b.WriteString(hangingLine("   ", lastResortText(step)))
	}
}

// lastResortText returns a step that can destroy data with its warning, in faint text.
func lastResortText(step reason.Step) string {
	return faint(headline.LastResort + display.Line(step.String()))
}

// renderRemedy renders the harmless steps after the label and the prefix, and then each step that can destroy data.
func renderRemedy(b *strings.Builder, label, prefix string, remedy reason.Remedy) {
	harmless, risky := remedy.Split()
	if len(harmless) > 0 {
		writeLabeled(b, label, prefix+display.Line(harmless.String()))
	}
	for _, step := range risky {
		writeLabeled(b, "", lastResortText(step))
	}
}

// renderHeadlines renders the most severe problems, or every problem if all is set. It renders nothing for a
// healthy cluster without recent incidents, because the state line is enough. list must not be empty.
func renderHeadlines(b *strings.Builder, list []control.Headline, now time.Time, all bool) {
	if h := list[0]; h.Act == control.ActNone && h.Detail == "" && len(h.Codes) == 0 {
		return
	}
	n := len(list)
	if !all {
		n = min(n, maxHeadlines)
	}
	for _, h := range list[:n] {
		renderHeadline(b, h, now)
	}
	if more := list[n:]; len(more) > 0 {
		var groups []string
		for _, h := range more {
			groups = append(groups, h.Groups...)
		}
		text := fmt.Sprintf("%d more not shown", len(more))
		if len(groups) > 0 {
			text += ", affecting " + display.Line(display.AndMore(groups, maxListedGroups))
		}
		b.WriteString(hangingLine("", text+"; run: picket status --all"))
	}
	b.WriteString("\n")
}

// renderStatus renders the output of "picket status": the headlines, then the state and other problems in the
// style of zpool(8), and then the tables. If all is set, it does not shorten the headlines or the tables.
func renderStatus(s control.Status, now time.Time, all bool) string {
	var b strings.Builder
	if len(s.Headlines) == 0 || s.Brief == nil { // The program was replaced, and the reload was refused.
		return "the daemon runs picket " + display.Line(s.Version) + ", which is too old for this program; see docs/how-to/upgrade.md\n"
	}
	renderShadowBanner(&b, s.Shadow)
	renderHeadlines(&b, s.Headlines, now, all)
	writeLabeled(&b, "cluster", fmt.Sprintf("%s, quorum %d/%d, leader %s, term %d, index %d, revision %d", orDash(s.Cluster),
		s.Quorum.Reachable, s.Quorum.Voters, orDash(s.Leader), s.Term, s.Index, s.Revision))
	writeLabeled(&b, "source", dataFreshnessLine(s.Node, s.Source, s.AgeMS, s.AsOf, now))
	writeLabeled(&b, "state", clusterStateText(s))
	renderConditions(&b, s, now)
	if s.Brief.Survives != "" {
		writeLabeled(&b, "survives", display.Line(s.Brief.Survives))
	}
	if s.Witness != nil {
		writeLabeled(&b, "witness", display.Line(s.Witness.Text))
	}
	if u := s.Upgrade; u != nil {
		writeLabeled(&b, "upgrade", display.Line(u.Text+"; "+u.Action))
	}
	if p := s.PendingConfirmation; p != nil && s.Source == control.SourceLeader {
		writeLabeled(&b, "confirm", markAsWarning(display.Line(p.Text))+"; "+display.Line(p.Action))
	} else if p != nil {
		writeLabeled(&b, "confirm", display.Line(p.Text)+" or less; both the rollback and a confirmation need a leader")
	}
	if s.State == control.StateOK { // while something is wrong these would only distract
		if t := untestedDevicesText(s.Nodes); t != "" && !s.Shadow {
			writeLabeled(&b, "untested", t)
		}
		if s.Agents != "" {
			writeLabeled(&b, "agents", display.Line(s.Agents))
		}
	}
	if len(s.Nodes) > 0 {
		b.WriteString("\n")
		renderNodes(&b, s, now)
	}
	if len(s.Groups) > 0 {
		b.WriteString("\n")
		renderGroups(&b, s, all)
	}
	renderReplicas(&b, replicasToShow(s.Groups, all))
	renderRecent(&b, s, now, all)
	return b.String()
}

// renderRecent lists the past incidents that the headlines do not cover. They come last, because the current state matters more.
func renderRecent(b *strings.Builder, s control.Status, now time.Time, all bool) {
	recent := slices.DeleteFunc(slices.Clone(s.Brief.Lately), func(h control.Happening) bool { return h.Told })
	if len(recent) > 0 {
		b.WriteString("\n")
	}
	label := "recent"
	for i, h := range recent {
		if i == maxRecentEvents && !all {
			writeLabeled(b, "", fmt.Sprintf("%d more; run: picket status --all", len(recent)-maxRecentEvents))
			break
		}
		writeLabeled(b, label, recentEventText(h, now))
		label = ""
	}
}

// renderShadowBanner warns, if shadow is set, that picket has not carried out any of the actions in the output
// that follows.
func renderShadowBanner(b *strings.Builder, shadow bool) {
	if shadow {
		writeLabeled(b, "SHADOW",
			"picket is in shadow mode and changes nothing. This output shows what it would have done. To see what is actually running, run: picket shadow")
		b.WriteString("\n")
	}
}

// untestedDevicesText names the nodes that have a fence device that has never powered them off, or returns ""
// if there are none. An untested device is worth a note, but is not a fault.
func untestedDevicesText(nodes []control.NodeStatus) string {
	var names []string
	for _, n := range nodes {
		if slices.ContainsFunc(n.Fence, func(f control.FenceStatus) bool { return f.Untested }) {
			names = append(names, display.Line(n.Name))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "fence devices of " + strings.Join(names, ", ") + "; to test one, run: picket fence drill NODE"
}

// maxRecentEvents is the maximum number of recent incidents that the status lists without --all.
const maxRecentEvents = 3

// recentEventText describes what happened to a service, how long ago it happened, and how long the service was
// down.
func recentEventText(h control.Happening, now time.Time) string {
	when := formatSince(h.Time, now) + " ago"
	if down := headline.FormatDowntime(h.WithNewestOutage()); down != "" {
		when += ", down for " + down
	}
	return display.Line(h.Text) + faint(" ("+when+headline.DescribeRecurrence(h)+")")
}

func clusterStateText(s control.Status) string {
	switch s.State {
	case control.StateOK:
		return markAsHealthy("OK")
	case control.StateNoQuorum:
		return markAsCritical("NO QUORUM")
	}
	return markAsWarning(strings.ToUpper(orDash(s.State)))
}

// renderConditions lists the conditions that the headlines do not already cover.
func renderConditions(b *strings.Builder, s control.Status, now time.Time) {
	list := slices.DeleteFunc(slices.Clone(s.Brief.Conditions), func(c control.Condition) bool {
		return c.Told || c.Code == string(reason.ConfigUnconfirmed) // A pending confirmation has a line of its own.
	})
	line := func(c control.Condition) string {
		t := display.Line(c.Text) + " " + bracketReasonCode(c.Code)
		switch c.Severity {
		case "critical":
			t = markAsCritical(t)
		case "warning":
			t = markAsWarning(t)
		}
		if !c.Since.IsZero() {
			t += faint(" for " + formatSince(c.Since, now))
		}
		return t
	}
	if len(list) == 0 {
		if s.State == control.StateOK && len(s.Brief.Conditions) == 0 && len(s.Troubles) == 0 {
			writeLabeled(b, "status", reason.New(reason.AllWell).Text()+" "+bracketReasonCode(string(reason.AllWell)))
		}
		return
	}
	also := list
	if len(s.Headlines[0].Codes) == 0 { // The headline reports no problem, so the first condition is only a note.
		writeLabeled(b, "note", line(list[0]))
		renderRemedy(b, "action", "", headline.RemedyOf(list[0]))
		also = list[1:]
	}
	for i, c := range also {
		if i == maxConditions {
			writeLabeled(b, "also", fmt.Sprintf("%d more conditions; see picket status --json", len(also)-maxConditions))
			break
		}
		writeLabeled(b, "also", line(c))
		renderRemedy(b, "", "-> ", headline.RemedyOf(c))
	}
}

// dataFreshnessLine describes where a response comes from and how old it is. ms is control.Status.AgeMS, whose meaning
// depends on the source.
func dataFreshnessLine(node, source string, ms int64, asOf, now time.Time) string {
	s := "the leader"
	switch {
	case source == control.SourceLog && ms < 0:
		s = "the local Raft log (no contact with a leader)"
	case source == control.SourceLog:
		s = "the local Raft log (last heartbeat from the leader " + formatAgeMS(ms) + " ago)"
	case source == control.SourceStale && ms < 0:
		s = markAsWarning("STALE: a leader that no quorum has confirmed")
	case source == control.SourceStale:
		s = markAsWarning("STALE: the local Raft log (last entry " + formatAgeMS(ms) + " ago)")
	case source != control.SourceLeader:
		s = "unknown"
	}
	if asOf.IsZero() {
		return s
	}
	if node != "" {
		return s + faint(", read on "+display.Line(node)+" "+formatSince(asOf, now)+" ago")
	}
	return s + faint(", read "+formatSince(asOf, now)+" ago")
}
