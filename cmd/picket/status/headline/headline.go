// Package headline says of a status what somebody who was woken reads first: the cause, the services, and whether
// anybody must act. It is a pure function of the status, so the terminal, the page and alerts tell the same.
package headline

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// Add gives a status its headlines, and marks in its brief form what they tell.
func Add(s *control.Status) {
	if s.Brief == nil { // the leader is older, and gives the full lists only
		s.Brief = &control.Brief{Troubles: s.Troubles, Conditions: slices.Clone(s.Conditions)}
		if s.Survives != nil {
			s.Brief.Survives = s.Survives.Text
		}
	}
	for i, c := range s.Brief.Conditions {
		s.Brief.Conditions[i].Text = Worded(s, c)
	}
	if s.Survives != nil && s.Survives.AnyOne && s.Unserved() {
		s.Brief.Survives += ", of what is served now"
	}
	s.Brief.Lately, s.Headlines = foldLately(s.Lately), nil
	said, unserved := Said{}, 0
	for _, t := range Alike(s.Troubles) {
		h := Of(s, t)
		if i := slices.IndexFunc(s.Headlines, func(o control.Headline) bool { return o.Node == h.Node }); i >= 0 && h.Node != "" &&
			t.Code == string(reason.VoterDown) { // the node that holds some groups endangers the others
			if o := &s.Headlines[i]; !strings.Contains(o.Detail+o.Action, NoFurther) {
				o.Detail = join(o.Detail, NoFurther)
			}
			continue
		}
		tell(s, &h, t.Action, t.State == control.TroubleDown)
		if rest, _ := said.Unsaid(h.Sentence()); len(s.Headlines) > 0 {
			h.Detail = strings.TrimLeft(strings.TrimPrefix(rest, h.Text), ":; ")
		}
		if s.Headlines = append(s.Headlines, h); t.State != control.TroubleDanger {
			unserved = len(s.Headlines)
		}
	}
	for _, c := range s.Brief.Conditions {
		if !isTold(s, c) && (c.Severity == "critical" || c.Severity == "warning" && len(s.Headlines) == 0) {
			h := ofCondition(s, c)
			tell(s, &h, c.Action, false)
			s.Headlines = append(s.Headlines, h)
		}
	}
	// What is not served comes first, also where picket is at it and something else needs a person.
	for _, part := range [][]control.Headline{s.Headlines[:unserved], s.Headlines[unserved:]} {
		slices.SortStableFunc(part, func(a, b control.Headline) int { return slices.Index(acts, a.Act) - slices.Index(acts, b.Act) })
	}
	if len(s.Headlines) == 0 {
		s.Headlines = []control.Headline{well(s)}
	}
	given := map[string]bool{}
	for i := range s.Headlines {
		h := &s.Headlines[i]
		if given[h.Action+h.Risky] {
			h.Action, h.Risky = "", ""
		}
		given[h.Action+h.Risky] = true
	}
}

// acts are the values of Headline.Act, the worst first.
var acts = []string{control.ActNow, control.ActWait, control.ActSoon, control.ActNone}

// Alike joins troubles that differ only in the name of their group, such as twenty scripts that miss one file server.
func Alike(list []control.Trouble) (out []control.Trouble) {
	var keys []string
	for _, t := range list {
		claim, cause, _ := strings.Cut(t.Text, ": ")
		k := t.Code + Gist(claim, t.Groups...) + nameless(cause, t.Groups) // another exit code or address is another cause
		i := slices.Index(keys, k)
		if i < 0 || len(t.Groups) != 1 {
			out, keys = append(out, t), append(keys, k)
			continue
		}
		if len(out[i].Groups) == 1 && strings.Contains(out[i].Action, " "+out[i].Groups[0]) {
			out[i].Action += "; the same for the other groups"
		}
		out[i].Groups = append(slices.Clip(out[i].Groups), t.Groups...)
	}
	return out
}

// Of is the headline of one trouble of a status.
func Of(s *control.Status, t control.Trouble) control.Headline {
	h := control.Headline{Act: Act(t), Groups: t.Groups, Codes: []string{t.Code}}
	h.Action, h.Risky = SplitAction(t.Action)
	if t.Code == string(reason.Starting) && t.ForMS < triedEnough.Milliseconds() || InProgress(t) {
		h.Action = "" // nothing hangs yet
	}
	claim, cause, _ := strings.Cut(t.Text, ": ")
	h.Text, h.Detail = counted(claim, t.Groups), cause
	first, rest := FirstClause(cause)
	switch h.Node = goneIn(s, first); {
	case s.Leaderless() && t.Code != string(reason.NodeRemoved) && t.Code != string(reason.NodeReplaced):
		h.Node = ""
		withoutLeader(s, &h)
	case t.Code == string(reason.WaitsForNewer):
		newer, why := FirstClause(rest)
		h.Text, h.Detail = first+": "+newer+"; "+h.Text, why
	case strings.HasPrefix(first, "nobody takes over if "):
		h.Text, h.Detail = first+"; "+h.Text, rest
		if h.Node = ""; t.Code == string(reason.FenceUnproven) {
			h.Node = strings.Fields(first)[4]
		}
	case h.Node == "":
		if h.Act == control.ActNow && h.Action == "" && h.Risky == "" {
			h.Action = "mend the cause; it is being tried again"
		}
	case t.State == control.TroubleDanger:
		inDanger := h.Text
		h.Text, h.Detail = first, strings.Replace(rest, oneMore, NoFurther, 1)
		if !afterLoss(s, &h) {
			h.Text += "; " + inDanger
		}
	case first == h.Node+silent || first == h.Node+" is lost":
		h.Text = h.Node + " is lost; " + h.Text
		h.Detail = strings.TrimPrefix(cause, h.Node+" is lost: ")
	case len(first) <= maxCause:
		h.Text, h.Detail = first+"; "+h.Text, rest
	}
	return h
}

const silent = " does not answer on any link"

// maxCause is how long a cause may be that stands before the services.
const maxCause = 60

// NoFurther is said where one more voter that is lost takes the majority with it. The planner's words are oneMore.
const NoFurther, oneMore = "no further loss is survived", "the loss of one more node stops the cluster"

// counted puts the number of many groups in the place of their names.
func counted(claim string, groups []string) string {
	_, how, ok := strings.Cut(claim, " are ")
	if !ok {
		if _, how, ok = strings.Cut(claim, " is "); !ok || len(groups) < 2 {
			return claim
		}
	}
	return Names(groups) + " are " + how
}

// goneIn is the node that is not there and that a text names; "" for none.
func goneIn(s *control.Status, text string) string {
	words := word.FindAllString(text, -1)
	for _, n := range s.Nodes {
		if n.State != "online" && slices.Contains(words, n.Name) {
			return n.Name
		}
	}
	return ""
}

// withoutLeader puts first that nobody leads.
func withoutLeader(s *control.Status, h *control.Headline) {
	cause := "no quorum"
	if s.Quorum.OK {
		cause = "no leader"
	}
	claim, unknown, _ := strings.Cut(h.Text, ", and ")
	if first, rest := FirstClause(h.Detail); strings.Contains(first, "has had no leader") {
		h.Detail = join(rest, first)
	} else if strings.HasPrefix(first, cause) {
		h.Detail = rest
	}
	h.Text, h.Detail = cause+"; "+claim, join(h.Detail, strings.Replace(unknown, "whether others do", "what the others serve", 1))
	h.Act = ActOf(reason.Code(h.Codes[0]))
}

// CauseInText reports whether the text of a headline has its cause, so that the remedy may come before the detail.
func CauseInText(h control.Headline) bool {
	if slices.Contains(h.Codes, string(reason.WaitsForNewer)) {
		return true
	}
	return h.Node != "" && strings.HasPrefix(h.Text, h.Node+" ") && strings.Contains(h.Text, "; ") && !strings.HasSuffix(h.Text, "in danger")
}

// afterLoss tells of a node that is gone that its groups run again, and reports whether it had any.
func afterLoss(s *control.Status, h *control.Headline) bool {
	i := slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == h.Node })
	groups, all := takenOver(s, h.Node, s.Nodes[i].Since)
	if len(groups) == 0 || s.Nodes[i].State == "left" {
		return false
	}
	wasOff := slices.ContainsFunc(s.Conditions, func(c control.Condition) bool {
		return c.Code == string(reason.NodeLeftOff) && c.Subject == h.Node
	})
	what := Lost(h.Node, wasOff)
	if _, why, _ := strings.Cut(all.Text, ": "); why != reason.New(reason.LostSilent).Past(h.Node) {
		why, _ = FirstClause(why)
		what, h.Text = h.Node+" was fenced", join(why, h.Text)
	}
	h.Groups, h.Text, h.Detail = groups, what+"; "+RunAgain(groups, Down(all)), join(h.Text, h.Detail)
	if detail, last := strings.CutSuffix(h.Detail, "; "+NoFurther); last {
		h.Detail, h.Action = detail, join("mend "+h.Node+": "+NoFurther, h.Action)
	}
	return true
}

// Lost says in few words what became of a node. Only one that was off before its fence is known to have died.
func Lost(node string, wasOff bool) string {
	if wasOff {
		return node + " died"
	}
	return node + " was lost"
}

// ofCondition is the headline of something that is wrong while the services run.
func ofCondition(s *control.Status, c control.Condition) control.Headline {
	h := control.Headline{Act: ActOf(reason.Code(c.Code)), Codes: []string{c.Code}, Since: c.Since}
	h.Text, h.Detail, _ = strings.Cut(c.Text, ": ")
	h.Action, h.Risky = SplitAction(c.Action)
	if goneIn(s, c.Subject) == c.Subject && c.Subject != "" && !s.Leaderless() {
		h.Node = c.Subject
		afterLoss(s, &h)
	}
	for i := range s.Brief.Conditions {
		if o := &s.Brief.Conditions[i]; o.Code == c.Code && o.Subject == c.Subject && o.Text == c.Text {
			o.Told = true
		}
	}
	return h
}

// Worded is the text of a condition for a reader who sees nothing else: with the name of its group, and of a silent node
// without the figures of its heartbeats and its lease.
func Worded(s *control.Status, c control.Condition) string {
	switch rest, it := strings.CutPrefix(c.Text, "it "); {
	case c.Code == string(reason.LostSilent):
		return c.Subject + silent
	case slices.Contains(word.FindAllString(c.Text, -1), c.Subject) ||
		!slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == c.Subject }):
		return c.Text
	case it:
		return "group " + c.Subject + " " + rest
	}
	return "of group " + c.Subject + ", " + c.Text
}

// OfNode is the text of a condition of a node that is gone, with what that means for the others.
func OfNode(s *control.Status, c control.Condition) string {
	left := 0
	for _, n := range s.Nodes {
		if n.Voter && n.State == "online" && n.Name != c.Subject {
			left++
		}
	}
	if 2*(left-1) > s.Quorum.Voters || strings.Contains(c.Text, oneMore) {
		return strings.Replace(Worded(s, c), oneMore, NoFurther, 1)
	}
	return Worded(s, c) + "; " + NoFurther
}

// isTold looks at the condition as it is now: a headline before it may have told it.
func isTold(s *control.Status, c control.Condition) bool {
	c.Told = true
	return slices.Contains(s.Brief.Conditions, c)
}

// tell marks the conditions that a headline tells, or that follow from its cause. action is its whole remedy.
func tell(s *control.Status, h *control.Headline, action string, down bool) {
	told := h.Sentence()
	for i := range s.Brief.Conditions {
		c := &s.Brief.Conditions[i]
		first, _ := FirstClause(c.Text)
		code, ofNode := reason.Code(c.Code), h.Node != "" && c.Subject == h.Node
		switch {
		case c.Told:
			continue
		case s.Leaderless() && slices.Contains([]reason.Code{reason.NoQuorum, reason.NoLeader, reason.Leaderless}, code):
		case code == reason.NodeNotAdmitted && c.Code == h.Codes[0] && !strings.HasPrefix(action, "join it"):
			// The headline has a remedy of its own, and warns of this one.
		case ofNode && code == reason.VoterDown:
			if !down && !strings.Contains(h.Detail+h.Action, NoFurther) {
				h.Detail = join(h.Detail, NoFurther)
			}
		case ofNode && code == reason.FenceDeviceFailed && strings.Contains(first, " of "+h.Node+" does not answer"):
			if !down && h.Codes[0] != string(reason.FenceUnproven) && !slices.Contains(h.Codes, c.Code) {
				h.Detail = join(h.Detail, "its fence device does not answer either")
			}
		case ofNode && (c.Code == h.Codes[0] || c.Action == "" || c.Action == action):
		case down && slices.Contains(h.Groups, c.Subject) && (code == reason.GroupFailed || code == reason.NoCandidate || c.Code == h.Codes[0]):
		case strings.Contains(told, first) && (c.Action == "" || strings.Contains(action, c.Action)):
		default:
			continue
		}
		if c.Told = true; !slices.Contains(h.Codes, c.Code) {
			h.Codes = append(h.Codes, c.Code)
		}
	}
}

// justNow is for how long a failure that is over stands on top: whom its alert has woken finds it there.
const justNow = time.Hour

// well is the headline where nothing is wrong.
func well(s *control.Status) control.Headline {
	h := control.Headline{Act: control.ActNone, Text: "all is well"}
	if i := slices.IndexFunc(s.Conditions, func(c control.Condition) bool {
		return c.Code == string(reason.GroupsMove) || c.Code == string(reason.NobodyLeads)
	}); i >= 0 {
		h.Act, h.Text, h.Codes = control.ActWait, Worded(s, s.Conditions[i]), []string{s.Conditions[i].Code}
		tell(s, &h, "", false)
		return h
	}
	i := slices.IndexFunc(s.Brief.Lately, func(x control.Happening) bool {
		return x.DownMS > 0 && !x.Planned && s.AsOf.Sub(x.Time) < justNow
	})
	if i < 0 {
		return h
	}
	x := &s.Brief.Lately[i]
	x.Told = true
	h.Text, h.Detail, h.Since = "all is well again", fmt.Sprintf("%s; down for %s", x.Text, Down(*x)), x.Time
	if slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Action != "" }) {
		h.Text = "it is over" // a note below says what is left to mend
	}
	if x.Count > 1 {
		h.Detail += fmt.Sprintf(", %d times within a day", x.Count)
	}
	if node := runningOn(s, x.Group); node != "" && node != x.Node {
		h.Detail += fmt.Sprintf("; %s now runs on %s", x.Group, node)
	}
	return h
}

// InProgress reports whether a trouble is an ordered start or stop that has not yet taken unusually long.
func InProgress(t control.Trouble) bool {
	return t.Ordered && t.ForMS < triedEnough.Milliseconds() && !slices.Contains(Ordered, reason.Code(t.Code))
}

// Act says whether somebody must act on a trouble.
func Act(t control.Trouble) string {
	code := reason.Code(t.Code)
	switch {
	case t.State == control.TroubleDanger && slices.Contains(Ordered, code):
		return control.ActNone
	case t.State == control.TroubleDanger && code != reason.CopyFirst:
		return control.ActSoon
	case slices.Contains(underWay, code), InProgress(t), code == reason.FenceUnproven && strings.Contains(t.Text, believedSoon):
		return control.ActWait
	case code == reason.MonitorUnsure: // it counts as failed where that goes on
		return control.ActWait
	case t.Action == "" && (code != reason.StartFailedHere || t.ForMS < triedEnough.Milliseconds()):
		return control.ActWait
	}
	return control.ActNow
}

// believedSoon is what an attempt says of a BMC that has just come back and reads off.
const believedSoon = "it is believed once it has answered"

// triedEnough is how long a group that fails to start may be on its way to the next node before somebody is needed.
const triedEnough = 10 * time.Second

// ActOf says whether somebody must act on a condition.
func ActOf(code reason.Code) string {
	switch {
	case slices.Contains(Ordered, code):
		return control.ActNone
	case slices.Contains(underWay, code):
		return control.ActWait
	case reason.Explain(code).Severity == reason.Critical && code != reason.FenceNoDevice && code != reason.FenceIdentity &&
		code != reason.CleanupBlocksRejoin:
		return control.ActNow
	}
	return control.ActSoon
}

// Ordered are the conditions that an operator has asked for.
var Ordered = []reason.Code{reason.NodeStandby, reason.NodeStandbyFor, reason.NodeMaintenance, reason.GroupUnmanaged,
	reason.WatchdogDrill}

// underWay are the reasons that end by themselves, at the latest with a time-out that picket acts on.
var underWay = []reason.Code{
	reason.WaitsForFence, reason.WaitsForAgreement, reason.WaitsForWatchdog, reason.WaitsForLapse, reason.WaitsForDrain,
	reason.NodeFencing, reason.Starting, reason.Releasing, reason.Restarting, reason.RestartLasts, reason.StopLasts,
	reason.NoLeader, reason.CatchingUp, reason.LinkLate, reason.CopyFirst, reason.VoteWaits, reason.NodeRejoining,
	reason.WaitsForSilence, reason.StatusUnconfirmed,
}
