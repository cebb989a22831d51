package sim

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// recommendedCommand matches the commands in advice that change the cluster. The submatches are the verb, the object and the
// value of --node.
var recommendedCommand = regexp.MustCompile(`picket (fence confirm|node online|node clear|group start|group cleanup|group manage|group unban) ` +
	`([a-z][\w-]+)(?: --node (\w+))?`)

// checkAdvice checks every command that the leader recommends. The state machine must accept the command, and the
// command must change the plan.
func (a *statusAnswer) checkAdvice() {
	if !a.author.core.ViewWithCachedPlan().Leading {
		return
	}
	var actions []string
	for _, h := range a.Headlines {
		actions = append(actions, h.Action, h.Risky)
	}
	for _, t := range a.Troubles {
		actions = append(actions, t.Action)
	}
	for _, c := range a.Conditions {
		actions = append(actions, c.Action)
	}
	for _, g := range a.Groups {
		actions = append(actions, g.Reason.Action)
	}
	tried := map[string]bool{}
	for _, action := range actions {
		if !strings.Contains(action, "picket ") {
			continue
		}
		for _, m := range recommendedCommand.FindAllStringSubmatch(action, -1) {
			if tried[m[0]] {
				continue
			}
			tried[m[0]] = true
			a.seen[m[1]]++
			if fault := a.tryCommand(action, m[1], m[2], ids.Node(m[3])); fault != "" {
				a.violationf("advice: "+m[1], "%q %s; the advice is %q", m[0], fault, action)
			}
		}
	}
}

// tryCommand applies a recommended command to a copy of the leader's state. It returns what is wrong with the
// recommendation, or an empty string.
func (a *statusAnswer) tryCommand(action, verb, object string, node ids.Node) string {
	const operator = "root"
	v := a.author.core.View()
	var cmd state.Command
	switch verb {
	case "fence confirm":
		i := slices.IndexFunc(v.State.Fences, func(f state.Fence) bool { return f.IsOpen() && f.Target.Node == ids.Node(object) })
		if i < 0 {
			return "is refused, because no fence is open"
		}
		f := &v.State.Fences[i]
		if a.isAudible(object) && f.Target.Boot == v.State.Node(f.Target.Node).Up.Boot && !strings.HasPrefix(action, "cut the power") {
			return "is refused, because the node is sending heartbeats"
		}
		cmd = state.FenceConfirm{Fence: f.ID, Evidence: state.Evidence{Kind: state.Human, Operator: operator, Why: "it is off"}}
	case "node online":
		cmd = state.NodeMode{Node: ids.Node(object), Operator: operator}
	case "node clear":
		cmd = state.NodeQuarantine{Node: ids.Node(object), Clear: true, Operator: operator}
	case "group start":
		cmd = state.GroupMode{Group: ids.Group(object), Operator: operator}
	case "group cleanup":
		cmd = state.Cleanup{Group: ids.Group(object), Operator: operator}
	case "group manage":
		cmd = state.GroupManage{Group: ids.Group(object), Operator: operator}
	case "group unban":
		cmd = state.GroupBan{Group: ids.Group(object), Node: node, Lift: true, Operator: operator}
	}
	if strings.Contains(action, "picket node standby "+object) {
		return "" // The command is a later step of a procedure.
	}
	after, result := state.Apply(v.State, v.State.Index+1, state.Entry{Cmd: cmd})
	if !result.OK() {
		return "is refused: " + result.Refused.Text()
	}
	if plan.Decide(after, v.Facts).Equivalent(plan.Decide(v.State, v.Facts)) {
		return "changes nothing"
	}
	return ""
}
