package state

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// GroupManage puts a group into unmanaged mode or returns it to picket's control.
type GroupManage struct {
	Group     ids.Group     `json:"group"`
	Unmanaged bool          `json:"unmanaged"`
	For       time.Duration `json:"for,omitempty"`
	Operator  string        `json:"operator"`
}

func (cmd GroupManage) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	g := c.mutableGroup(cmd.Group)
	// A group that was removed while it was unmanaged could otherwise never fail over or have its owner fenced.
	if g == nil || c.s.Config.Group(cmd.Group) == nil && (cmd.Unmanaged || !c.has(RuleManageRemovedGroup)) {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(cmd.Group))
	}
	if g.Unmanaged, g.UnmanagedTerm = cmd.Unmanaged, c.overrideExpiry(cmd.For); !cmd.Unmanaged {
		g.UnmanagedTerm = OverrideExpiry{}
	}
	return Result{}
}

func (cmd GroupManage) describe() string {
	return "change of the managed state of group " + string(cmd.Group)
}

func (cmd GroupManage) event(*State, uint64) Event {
	status := "managed again"
	if cmd.Unmanaged {
		status = "unmanaged" + durationSuffix(cmd.For) + ", so picket does not start or stop its resources"
	}
	return groupEvent(cmd.Group, reason.Reason{}, "group %s is %s (requested by %s)", cmd.Group, status, cmd.Operator)
}
