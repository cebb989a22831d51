package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/report/headline"
)

// maxTitleLen is the maximum length of a title, in bytes. A phone shows even less.
const maxTitleLen = 120

// minLateInTitle is the delay from which the title states that a message is late.
const minLateInTitle = 15 * time.Second

// directoryPattern matches the directories of a long path, which do not fit in a title.
var directoryPattern = lazyregexp.New(`(^|[ :])/(?:[\w.-]+/){2,}`)

// Title summarizes the notification in one short line: whether an operator must act, the cause and the affected
// groups.
func (l Notification) Title() string {
	lead, covers := l.leadSentence()
	n, more := l.More, ""
	var alsoDown []ids.Group
	for _, i := range slices.DeleteFunc(slices.Clone(l.Items), covers) {
		if i.Kind == state.AlertDown {
			alsoDown = append(alsoDown, i.Groups...)
		} else {
			n++
		}
	}
	if len(alsoDown) > 0 {
		more = " (also affected: " + truncateAtWord(headline.Names(alsoDown), minCauseLen) + ")"
	}
	if n > 0 {
		more += fmt.Sprintf(" (+%d)", n)
	}
	if l.Late >= minLateInTitle {
		more += fmt.Sprintf(" (%s late)", l.Late.Round(time.Second))
	}
	tidy := func(text string) string { return directoryPattern.ReplaceAllString(text, "$1") }
	text, room := l.Cluster+": "+tidy(l.nameCountedGroups(lead.text)), maxTitleLen-len(more)
	if len(text) > room && lead.heading != "" {
		heading := l.Cluster + ": " + tidy(l.nameCountedGroups(lead.heading))
		text = joinWithin(heading, tidy(lead.cause), room)
		if strings.Contains(truncateAtWord(heading, room), lead.group) && !strings.Contains(truncateAtWord(text, room), lead.group) {
			text = heading // The reader needs the group more than the details.
		}
	}
	return truncateAtWord(text, room) + more
}

// sentence is the text of a title. If that is too long, the title has only the heading and the cause, which may be empty.
// group is the first affected group, if there is one.
type sentence struct{ text, heading, cause, group string }

// minHeadingLen and minCauseLen are the lengths below which the parts of a title are not shortened in favor of each other.
const minHeadingLen, minCauseLen = 72, 30

// joinWithin joins a heading and its cause, if possible in n bytes. A cause is a chain that ends with the original error, so it is
// shortened from the front, but never inside parentheses.
func joinWithin(heading, cause string, n int) string {
	if cause == "" {
		return heading
	}
	n -= len(": ")
	for len(heading)+len(cause) > n {
		_, rest, _ := strings.Cut(cause, ": ")
		if len(rest) < minCauseLen && len(cause) <= n-min(len(heading), minHeadingLen) || rest == "" ||
			strings.Count(rest, ")") > strings.Count(rest, "(") {
			break
		}
		cause = rest
	}
	return truncateAtWord(heading, max(minHeadingLen, n-len(cause))) + ": " + cause
}

// nameCountedGroups adds names to a text that only counts the affected groups: those to which the target has subscribed, or
// else the first one of an outage.
func (l Notification) nameCountedGroups(text string) string {
	var sets [][]ids.Group
	var recovered, down []ids.Group
	for _, i := range l.Items {
		sets = append(sets, i.Groups)
		switch i.Kind {
		case state.AlertService:
			recovered = append(recovered, i.Groups...)
		case state.AlertDown:
			down = append(down, i.Groups...)
		}
	}
	wanted := down[:min(len(down), 1)]
	if l.target != nil && len(l.target.Groups) > 0 {
		wanted = l.target.Groups
	}
	for _, groups := range append(sets, recovered) {
		count := headline.Names(groups)
		named := commonGroups(wanted, groups)
		if len(named) > 0 && count != display.AndMore(groups, len(groups)) && strings.Contains(text, count) {
			return strings.Replace(text, count, count+" (including "+display.Line(display.AndMore(named, 2))+")", 1)
		}
	}
	return text
}

// leadSentence returns the first sentence of the notification, and a function that reports whether that
// sentence covers an item.
func (l Notification) leadSentence() (lead sentence, covers func(state.AlertItem) bool) {
	if len(l.Items) == 0 {
		return sentence{text: "nothing to report"}, func(state.AlertItem) bool { return true }
	}
	if l.isResolution() {
		return l.resolutionSentence(), func(i state.AlertItem) bool { return true }
	}
	first := l.Items[slices.IndexFunc(l.Items, func(i state.AlertItem) bool { return i.Kind != state.AlertResolved })]
	lead.text, covers = l.failoverSentence()
	if lead.text != "" && first.Severity < reason.Critical && first.Kind != state.AlertDown {
		return lead, covers
	}
	recovery := slices.IndexFunc(l.Items, func(i state.AlertItem) bool { return i.Kind == state.AlertService })
	if recovery >= 0 && first.Severity < reason.Critical && len(first.Groups) == 0 {
		first = l.Items[recovery] // What happened to a service matters more than a warning about a link or a node.
	}
	covers = func(i state.AlertItem) bool {
		return i.Kind == first.Kind && i.Code == first.Code && (i.Kind == state.AlertProblem || i.Subject == first.Subject && slices.Equal(i.Groups, first.Groups)) || isAboutOutageNode(i, first)
	}
	p := partsOf(first)
	prefix := map[string]string{control.ActNow: "ACT NOW: ", control.ActWait: "NO ACTION YET: "}[p.Act]
	lead = sentence{text: prefix + first.Text, heading: prefix + cmp.Or(p.Heading, first.Text)}
	if len(first.Groups) > 0 {
		lead.group = string(first.Groups[0])
	}
	switch {
	case !strings.Contains(p.Heading, p.Cause):
		lead.cause = p.Cause
	case first.Kind == state.AlertDown && first.Node != "" && p.Cause != "": // The heading names the cause.
	case len(p.Why) > 0:
		lead.cause, _, _ = strings.Cut(p.Why[0], "; ")
	}
	return lead, covers
}

// isAboutOutageNode reports whether item i describes the loss of the node that caused the given outage.
func isAboutOutageNode(i, outage state.AlertItem) bool {
	return outage.Kind == state.AlertDown && i.Kind == state.AlertProblem && i.Subject != "" && i.Subject == string(outage.Node) && hasNodeLossCode(i)
}

// isResolution reports whether the notification contains resolutions and nothing new, which would have to lead the title.
func (l Notification) isResolution() bool {
	return slices.ContainsFunc(l.Items, func(i state.AlertItem) bool { return i.Kind == state.AlertResolved }) &&
		!slices.ContainsFunc(l.Items, l.isNewItem)
}

// isNewItem reports whether an item is neither a resolution nor the fence that ended a resolved outage.
func (l Notification) isNewItem(i state.AlertItem) bool {
	if i.Kind == state.AlertFence {
		return !slices.ContainsFunc(l.Items, func(o state.AlertItem) bool { return endsOutage(o) && len(commonGroups(o.Groups, i.Groups)) > 0 })
	}
	return i.Kind != state.AlertResolved
}

// resolutionSentence returns the first sentence of a notification for which isResolution is true.
func (l Notification) resolutionSentence() sentence {
	first := l.Items[slices.IndexFunc(l.Items, func(i state.AlertItem) bool { return i.Kind == state.AlertResolved })]
	if !l.Well {
		return sentence{text: resolvedPrefix + first.Text, heading: resolvedPrefix + partsOf(first).Heading}
	}
	return sentence{text: resolvedPrefix + partsOf(first).Heading + "; the cluster is healthy"}
}

// resolvedPrefix precedes the text of a problem that has ended.
const resolvedPrefix = "RESOLVED: "

// failoverSentence returns one sentence that describes a fence and the groups that are running again after it,
// and a function that reports whether the sentence covers an item. It returns "" and nil if the notification
// has no fence.
func (l Notification) failoverSentence() (text string, covers func(state.AlertItem) bool) {
	at := slices.IndexFunc(l.Items, func(i state.AlertItem) bool { return i.Kind == state.AlertFence })
	if at < 0 {
		return "", nil
	}
	fence := l.Items[at]
	moved := func(i state.AlertItem) bool {
		return i.Kind == state.AlertService && len(commonGroups(i.Groups, fence.Groups)) > 0 && len(commonGroups(i.Groups, l.current.Down)) == 0
	}
	isNodeLoss := func(i state.AlertItem) bool {
		return i.Kind == state.AlertProblem && i.Subject == fence.Subject && hasNodeLossCode(i)
	}
	var groups []ids.Group
	downtime, repair, wasOff := control.Happening{}, "", false
	for _, i := range l.Items {
		if moved(i) {
			groups = append(groups, i.Groups...)
			downtime.KeepLongerOutage(downtimeOf(i))
		}
		if isNodeLoss(i) {
			repair, wasOff = ". Repair "+fence.Subject, wasOff || i.Code == reason.NodeLeftOff
			if partsOf(i).QuorumAtRisk {
				repair += ": quorum is at risk" // The full warning does not fit in a subject, and the body has it.
			}
		}
	}
	text, cause := headline.DescribeNodeLoss(fence.Subject, wasOff), ""
	if fence.Code != reason.LostSilent && fence.Code != reason.NewBoot {
		text, cause = fence.Subject+" was fenced", ": "+partsOf(fence).Cause
		downtime = control.Happening{} // The cause must fit in the subject, and the body has the downtime.
	}
	if slices.Sort(groups); len(groups) > 0 {
		text += "; " + headline.RunAgain(slices.Compact(groups), headline.FormatDowntime(downtime))
	}
	return text + cause + repair, func(i state.AlertItem) bool {
		return moved(i) || isNodeLoss(i) || i.Kind == state.AlertFence && i.Subject == fence.Subject
	}
}

// truncateAtWord shortens s to at most n bytes including an ellipsis, preferably at a space.
func truncateAtWord(s string, n int) string {
	if len(s) <= n {
		return s
	}
	s = strings.ToValidUTF8(s[:n-3], "")
	if at := strings.LastIndexByte(s, ' '); at > n/2 {
		s = s[:at]
	}
	return s + "..."
}

// duplicateNotice starts the body of a message that may have been delivered before.
const duplicateNotice = "This message may be a duplicate, because picket could not confirm an earlier delivery."

// actionPrefixes maps each urgency to the text that precedes the action.
var actionPrefixes = map[string]string{control.ActNow: "ACT NOW: ", control.ActSoon: "ACT SOON: "}

// Body returns the notification as plain text. It states each cause and each step only once.
func (l Notification) Body() string {
	var b strings.Builder
	if l.Again {
		b.WriteString(duplicateNotice + "\n\n")
	}
	if l.Late > 0 {
		fmt.Fprintf(&b, "This message is %s old, because it could not be delivered earlier.\n\n", l.Late.Round(time.Second))
	}
	items := slices.Clone(l.Items)
	if text, _ := l.failoverSentence(); text != "" && l.Severity < reason.Critical && !l.isResolution() {
		b.WriteString(text + ".\n\n")
		past := func(i state.AlertItem) int { return map[bool]int{true: 1}[i.Kind != state.AlertProblem] }
		slices.SortStableFunc(items, func(a, b state.AlertItem) int { return past(a) - past(b) })
	}
	given := map[string]bool{}
	items, otherSubjects := mergeSimilarItems(items)
	for n, i := range items {
		if slices.ContainsFunc(items, func(o state.AlertItem) bool {
			return isAboutOutageNode(i, o) && partsOf(o).Remedy.Includes(partsOf(i).Remedy)
		}) {
			continue
		}
		l.writeItem(&b, i, given)
		if len(otherSubjects[n]) > 0 {
			fmt.Fprintf(&b, "   also affects %s\n", display.AndMore(otherSubjects[n], len(otherSubjects[n])))
		}
		b.WriteString("\n")
	}
	if l.More > 0 {
		fmt.Fprintf(&b, "%d more items were omitted; see: picket status\n\n", l.More)
	}
	if l.Well {
		b.WriteString("The cluster is healthy again.\n")
	} else {
		b.WriteString("For the current state, run picket status on any node.\n")
	}
	fmt.Fprintf(&b, "\n-- \nAlert %d of cluster %s, %s, sent by %s. To look up a code, run: picket explain CODE\n", l.Number,
		l.Cluster, l.At.Format("2006-01-02 15:04:05 MST"), l.By)
	return b.String()
}

// mergeSimilarItems keeps the first of each set of items that differ only in their subjects and numbers.
// otherSubjects[n] lists the subjects that were merged into out[n].
func mergeSimilarItems(items []state.AlertItem) (out []state.AlertItem, otherSubjects [][]string) {
	for _, i := range items {
		at := slices.IndexFunc(out, func(o state.AlertItem) bool {
			return i.Subject != "" && o.Subject != i.Subject && canMerge(o, i)
		})
		if at >= 0 {
			otherSubjects[at] = append(otherSubjects[at], i.Subject)
			continue
		}
		out, otherSubjects = append(out, i), append(otherSubjects, nil)
	}
	return out, otherSubjects
}

// writeItem lays out an item like a headline of picket status: what happened, why, and what to do. It omits the lines that
// are in given, and adds the others there.
func (l Notification) writeItem(b *strings.Builder, i state.AlertItem, given map[string]bool) {
	writeOnce := func(prefix, line string) bool {
		if given[line] {
			return false
		}
		given[line] = true
		b.WriteString(prefix + line + "\n")
		return true
	}
	p := partsOf(i)
	if i.Kind == state.AlertResolved {
		b.WriteString(resolvedPrefix)
	}
	fmt.Fprintf(b, "%s [%s]\n", p.Heading, i.Code)
	for _, statement := range p.Why {
		writeOnce(" * ", statement)
	}
	if p.Act == control.ActWait {
		b.WriteString(".. " + headline.DescribeWait(l.At, time.Duration(p.DeadlineMS)*time.Millisecond) + "\n")
	}
	harmless, risky := p.Remedy.Split()
	prefix := actionPrefixes[p.Act]
	for _, step := range harmless {
		if writeOnce("-> "+prefix, step.String()) {
			prefix = ""
		}
	}
	for _, step := range risky {
		writeOnce("   "+headline.LastResort, step.String())
	}
	isUnnamed := func(g ids.Group) bool { return !reason.Mentions(p.Heading, string(g)) }
	if (i.Kind == state.AlertDown || i.Kind != state.AlertFence && len(i.Groups) > 1) && slices.ContainsFunc(i.Groups, isUnnamed) {
		fmt.Fprintf(b, "   groups: %s\n", display.AndMore(i.Groups, len(i.Groups)))
	}
}
