package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/report/headline"
)

// Explain explains the state of a group or a node, using the plan's verdicts and the conditions that nodes
// report about themselves. It returns a usage error if subject is neither.
func Explain(v core.View, subject string, now time.Time, reported []plan.Condition) (control.Explanation, error) {
	e := control.Explanation{Subject: subject, Lines: []control.WhyLine{}, AsOf: now, Source: control.SourceLeader}
	if v.State.Group(ids.Group(subject)) != nil {
		return explainGroup(v, e, reported), nil
	}
	if v.State.Node(ids.Node(subject)) != nil {
		return explainNode(v, e, reported), nil
	}
	return e, control.Usage("%q is neither a group nor a node of this cluster, which has %s", subject, listNodesAndGroups(v.State))
}

// maxListedNames limits how many nodes or groups an error message lists.
const maxListedNames = 12

// listNodesAndGroups lists the cluster's nodes and groups, for the error about a mistyped name.
func listNodesAndGroups(s state.State) string {
	var nodes, groups []string
	for _, n := range s.Nodes {
		nodes = append(nodes, string(n.Name))
	}
	for _, g := range s.Groups {
		groups = append(groups, string(g.Name))
	}
	list := func(what string, names []string) string {
		switch n := len(names); {
		case n == 0:
			return "no " + what + "s"
		case n > maxListedNames:
			return fmt.Sprintf("%ss %s and %d more", what, strings.Join(names[:maxListedNames], ", "), n-maxListedNames)
		}
		return what + "s " + strings.Join(names, ", ")
	}
	return list("node", nodes) + " and " + list("group", groups)
}

// reasonTextOrDefault returns the text of r, or a placeholder if r is zero, as it may be in an entry that an
// older version wrote.
func reasonTextOrDefault(r reason.Reason) string {
	if r.IsZero() {
		return "no reason was recorded"
	}
	return r.Text()
}

func setVerdictReason(e *control.Explanation, r reason.Reason) {
	e.Code, e.Action, e.Remedy = string(r.Code), r.Advice(), r.Remedy()
}

func explainGroup(v core.View, e control.Explanation, reported []plan.Condition) control.Explanation {
	e.Kind = "group"
	g := v.State.Group(ids.Group(e.Subject))
	e.Copies = renderReplicas(v, v.State.Config.Group(g.Name))
	var gv *plan.GroupView
	for i := range v.Plan.Groups {
		if v.Plan.Groups[i].Name == g.Name {
			gv = &v.Plan.Groups[i]
		}
	}
	if gv == nil {
		r := reason.New(reason.NoLeader)
		e.Verdict = fmt.Sprintf("the state of group %s is unknown, because no leader has answered; according to this node's Raft log, it is assigned to %s",
			g.Name, cmp.Or(string(g.Owner.Node), "no node"))
		setVerdictReason(&e, r)
		return e
	}
	where := ""
	if g.Epoch != 0 {
		where = fmt.Sprintf(" on %s (epoch %d)", g.Owner.Node, g.Epoch)
	}
	e.Verdict = fmt.Sprintf("group %s is %s%s: %s", g.Name, gv.State, where, reasonTextOrDefault(gv.Reason))
	if next := gv.FailoverTarget(); gv.Reason.Code == reason.WaitsForWatchdog && next != "" {
		e.Verdict += "; then " + string(next) + " takes over"
	}
	if on := plan.NodesRunningClones(&v.State, g.Name, v.Plan.Nodes); len(on) > 0 {
		e.Verdict = fmt.Sprintf("group %s consists only of clones, and is running on %s", g.Name, state.JoinNodes(on))
	}
	setVerdictReason(&e, gv.Reason)
	e.Parts = explainHeldResources(v, g, gv)
	for _, x := range gv.Nodes {
		l := control.WhyLine{
			Name:    string(x.Node),
			Verdict: x.Is,
			Code:    string(x.Reason.Code),
			Text:    reasonTextOrDefault(x.Reason),
			Source:  control.SourceLeader,
			AgeMS:   -1,
		}
		for _, f := range v.Facts.Nodes {
			if f.Name == x.Node && f.Ever {
				l.AgeMS = f.Age.Milliseconds()
			}
			if f.Name == x.Node && f.Name == v.Facts.Self {
				l.AgeMS = 0
			}
		}
		for _, c := range v.Plan.Conditions { // The node is not excluded, so picket would still try to start the group there.
			if r := c.Reason; r.Code == reason.CannotStartThere && r.Get("group") == e.Subject && r.Get("node") == l.Name && x.Is != plan.VerdictExcluded {
				l.Code, l.Text = string(r.Code), l.Text+", but "+r.Text()
			}
		}
		e.Lines = append(e.Lines, l)
	}
	e.Lines = append(e.Lines, explainClientCheck(v, g)...)
	for _, c := range reported { // List foreign objects that occupy the location of one of the group's resources.
		taken := c.Reason.Code == reason.PlaceTaken || c.Reason.Code == reason.NotOfGroup
		if taken && c.Reason.Get("group") == e.Subject {
			e.Lines = append(e.Lines, control.WhyLine{
				Name:    c.Subject,
				Verdict: "left alone",
				Code:    string(c.Reason.Code),
				Text:    c.Reason.Text(),
				Source:  control.SourceLocal,
				AgeMS:   -1,
			})
		}
	}
	return e
}

func explainNode(v core.View, e control.Explanation, reported []plan.Condition) control.Explanation {
	e.Kind = "node"
	n := v.State.Node(ids.Node(e.Subject))
	e.Verdict = fmt.Sprintf("the state of %s is unknown, because no leader has answered", n.Name)
	for i := range v.State.Config.Groups {
		all := renderReplicas(v, &v.State.Config.Groups[i])
		e.Copies = append(e.Copies, slices.DeleteFunc(all, func(c control.CopyStatus) bool { return c.Node != e.Subject })...)
	}
	for _, x := range v.Plan.Nodes {
		if x.Name != n.Name {
			continue
		}
		e.Verdict = nodeVerdict(x)
		if !x.Reason.IsZero() {
			setVerdictReason(&e, x.Reason)
		}
	}
	addLine := func(name, verdict string, r reason.Reason) {
		e.Lines = append(e.Lines, control.WhyLine{
			Name:    name,
			Verdict: verdict,
			Code:    string(r.Code),
			Text:    reasonTextOrDefault(r),
			Source:  control.SourceLeader,
			AgeMS:   -1,
		})
	}
	for _, g := range v.Plan.Groups {
		for _, x := range g.Nodes {
			if x.Node == n.Name {
				addLine("group "+string(g.Name), x.Is, x.Reason)
			}
		}
	}
	for _, c := range append(slices.Clone(v.Plan.Conditions), watchdogConditions(v.State)...) {
		if c.Subject == string(n.Name) && string(c.Reason.Code) != e.Code {
			addLine("condition", strings.ToLower(severityName(c.Reason.Code)), c.Reason)
		}
	}
	for _, c := range reported { // List the faults of links to this node and of its own interfaces.
		if nic, ok := strings.CutPrefix(c.Subject, string(n.Name)+":"); ok {
			addLine("link "+nic, "broken", c.Reason)
		}
	}
	for _, l := range v.Links {
		if l.Peer != n.Name {
			continue
		}
		age := int64(-1)
		if l.Age >= 0 {
			age = l.Age.Milliseconds()
		}
		e.Lines = append(e.Lines, control.WhyLine{
			Name:    "link " + l.Interface,
			Verdict: string(l.State),
			Text:    linkText(l, v.Inc.Node),
			Source:  control.SourceLocal,
			AgeMS:   age,
		})
	}
	return e
}

// nodeVerdict states the state of a node and its reason, without saying the state twice.
func nodeVerdict(x plan.NodeView) string {
	stateText := headline.DescribeNodeState(string(x.Name), x.State)
	switch {
	case x.Reason.IsZero():
		return stateText
	case strings.HasPrefix(x.Reason.Text(), stateText):
		return x.Reason.Text()
	}
	return stateText + ": " + x.Reason.Text()
}

// linkText describes what a node observes on one of its links.
func linkText(l heartbeat.LinkView, observer ids.Node) string {
	switch {
	case l.Age < 0:
		return fmt.Sprintf("%s has not received any heartbeat on this link", observer)
	case l.State == heartbeat.LinkUp:
		return fmt.Sprintf("%s receives heartbeats on this link", observer)
	case l.State == heartbeat.LinkLate:
		return fmt.Sprintf("the next heartbeat to %s on this link is overdue", observer)
	}
	return fmt.Sprintf("%s no longer receives any heartbeat on this link", observer)
}

// Verdicts for a resource of a group whose owner is lost.
const (
	verdictHarmless = "harmless"
	verdictWaits    = "waits"
)

// explainHeldResources explains, for each resource that the lost owner of a held group may still be running,
// why it is harmless or what it is waiting for.
func explainHeldResources(v core.View, g *state.Group, gv *plan.GroupView) (out []control.WhyLine) {
	if g.Epoch == 0 || !gv.Is(state.GroupHeld) {
		return nil
	}
	for _, r := range slices.Concat(g.Held, g.Dropped) {
		l := control.WhyLine{Name: string(r.ID), Source: control.SourceLeader, AgeMS: -1}
		l.Verdict, l.Text = heldResourceVerdict(v, g, r)
		out = append(out, l)
	}
	return out
}

func heldResourceVerdict(v core.View, g *state.Group, r state.ResourceConfig) (verdict, text string) {
	groupProof := g.Proof()
	switch r.Proof().Kind {
	case state.ProofReplication:
		if !groupProof.NeedsFencing() {
			return detachVerdict(&v.State, g, r.ID)
		}
	case state.ProofAddress:
		if g.LapseAt != 0 {
			return addressExpiryVerdict(v, g)
		}
		text = fmt.Sprintf("the address expires after %s is declared lost", g.Owner.Node)
		if groupProof.NeedsFencing() {
			text += ", but the group must also wait for its other resources"
		}
		return verdictWaits, text
	case state.ProofReservation:
		if r.IsOnReplicatedDisks() {
			return verdictHarmless, "its writes cannot complete once the DRBD secondary has detached"
		}
		return verdictHarmless, "the disk is reserved against the previous node before the next node mounts it"
	case state.ProofNone:
		if r.IsCheck() {
			return verdictHarmless, "a check runs nothing that must be stopped"
		}
		name := cmp.Or(proofName(groupProof.Kind), proofName(state.ProofNone))
		return verdictHarmless, "the resource is allowed to run on two nodes at once (proof: " + name + ")"
	case state.ProofFencing:
	}
	return verdictWaits, fmt.Sprintf("%s must be fenced, or report that it has stopped the resource", g.Owner.Node)
}

// addressExpiryVerdict states whether the addresses of a group have expired, or how long that will still take.
func addressExpiryVerdict(v core.View, g *state.Group) (verdict, text string) {
	for _, x := range v.Facts.Lapses {
		if x.Group != g.Name {
			continue
		}
		if x.Age >= g.LapseFor {
			return verdictHarmless, fmt.Sprintf("the address has expired on %s", g.Owner.Node)
		}
		return verdictWaits, fmt.Sprintf("the address expires on %s within %s", g.Owner.Node,
			(g.LapseFor - x.Age).Round(100*time.Millisecond))
	}
	return verdictWaits, fmt.Sprintf("the address is about to expire on %s", g.Owner.Node)
}

// explainView extends Explain with the group's trouble and recently removed resources. It also explains groups
// that have been removed.
func (r *Status) explainView(v core.View, subject string) (control.Explanation, error) {
	now, removed := time.Now(), r.removals.get(&v.State)
	e, err := Explain(v, subject, now, r.reportedConditions(v.State, v.Leading))
	if err != nil {
		if explanation, ok := explainRemoved(removed, v.State.Revision, subject, now); ok {
			return explanation, nil
		}
		return e, err
	}
	e.Shadow = r.Shadow
	if e.Kind != "group" {
		return e, nil
	}
	e.Lines = append(e.Lines, removedResourceLines(removed, v.State.Revision, subject, now)...)
	s := r.Render(v)
	for _, g := range s.Groups {
		if g.Name == subject {
			e.Service = g.Service
		}
	}
	e.Trouble = s.TroubleOf(subject)
	if e.Trouble != nil {
		h := headline.ForTrouble(&s, *e.Trouble)
		e.Headline = &h
	}
	for _, c := range s.Conditions {
		isAboutGroup := c.Subject == subject || c.Problem.Causes[0].Get("group") == subject
		if isAboutGroup && reason.Code(c.Code).Has(reason.Urgent) && !e.Service.Outage {
			e.Headline = new(headline.ForCondition(&s, c))
			break
		}
	}
	return e, nil
}
