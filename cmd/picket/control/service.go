package control

import (
	"cmp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ServiceState is the answer to the question whether the clients of a group are served.
type ServiceState string

// The values of [ServiceState].
const (
	Served         ServiceState = "served"
	NotServed      ServiceState = "not-served"
	ServiceUnknown ServiceState = "unknown"
)

// Service says whether the clients of a group are served, and how picket knows.
type Service struct {
	State ServiceState `json:"state"`
	// Outage is true if the group should be running and is not known to be served, apart from the first seconds of a
	// requested start or switchover. It is also true for a group of which a node without a leader knows nothing.
	Outage bool `json:"outage,omitempty"`
	// Code is the reason code for Evidence.
	Code string `json:"code"`
	// Evidence says what State is based on.
	Evidence string `json:"evidence"`
}

// ServiceOf returns whether the clients of group g are served. Every view of the cluster derives from this answer.
func (s *Status) ServiceOf(g GroupStatus) Service {
	answer := func(st ServiceState) Service { return Service{State: st, Code: g.Reason.Code, Evidence: g.Reason.Text} }
	served := func(evidence string) Service {
		return Service{State: Served, Code: string(reason.GroupRuns), Evidence: evidence}
	}
	t := s.TroubleOf(g.Name)
	switch {
	case t != nil && t.IsOutage():
		return Service{State: t.ServiceState(), Outage: true, Code: t.Code, Evidence: cmp.Or(t.Cause, t.Text)}
	case t != nil && s.LacksLeaderOrQuorum() && g.Owner == s.Node:
		return served("the group is running on " + s.Node)
	case s.Source != SourceLeader:
		return Service{State: ServiceUnknown, Code: string(reason.StatusUnconfirmed), Evidence: "no leader has confirmed the state of the group"}
	case len(g.RunsOn) > 0:
		return served("its clones are running on " + strings.Join(g.RunsOn, ", "))
	}
	switch g.TypedState() {
	case state.GroupStopped, state.GroupFailed, state.GroupStarting:
		return answer(NotServed)
	case state.GroupHeld, state.GroupStopping:
		if g.Owner == "" {
			return answer(NotServed)
		}
	case state.GroupRunning, state.GroupUnmanaged:
		if g.Owner == "" {
			break
		}
		// Successful probes outweigh a check that cannot run. A check that gets no answer is an outage, which is handled above.
		doubt, probers := s.doubtAbout(g), g.successfulProbers()
		if doubt.Code != "" && (doubt.Code != string(reason.MonitorUnsure) || len(probers) == 0) {
			return Service{State: ServiceUnknown, Code: doubt.Code, Evidence: doubt.Text}
		}
		if len(probers) > 0 {
			return served(strings.Join(probers, " and ") + " can reach " + g.ClientCheck.Target + " on " + g.Owner)
		}
		if g.ClientCheck != nil && len(g.ClientCheck.FailedOn) > 0 {
			return Service{State: ServiceUnknown, Code: string(reason.ClientCheckFailedHere), Evidence: "its client check has not succeeded on " + g.Owner + " yet"}
		}
		return served("its resources are running on " + g.Owner + ", but no client check has tested them from outside")
	}
	return answer(ServiceUnknown)
}

// doubtAbout returns the reason to doubt that a running group serves its clients, or the zero value.
func (s *Status) doubtAbout(g GroupStatus) ReasonText {
	if reason.Code(g.Reason.Code).Has(reason.DoubtsService) {
		return g.Reason
	}
	for _, c := range s.Conditions {
		if c.Subject == g.Name && reason.Code(c.Code).Has(reason.DoubtsService|reason.DeniesService) {
			return ReasonText{Code: c.Code, Text: c.Text}
		}
	}
	return ReasonText{}
}

func (g GroupStatus) successfulProbers() (nodes []string) {
	if g.ClientCheck == nil {
		return nil
	}
	for _, p := range g.ClientCheck.Probers {
		if p.State == "reachable" {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// TroubleOf returns the most severe trouble of a group, or nil if it has none.
func (s *Status) TroubleOf(group string) *Trouble {
	i := slices.IndexFunc(s.Troubles, func(t Trouble) bool { return slices.Contains(t.Groups, group) })
	if i < 0 {
		return nil
	}
	return &s.Troubles[i]
}

// IsOutage reports whether the trouble's groups are not known to be served, as opposed to being at risk.
func (t Trouble) IsOutage() bool { return t.State == TroubleDown || t.State == TroubleUnknown }

// ServiceState returns what a trouble for which IsOutage is true means for clients.
func (t Trouble) ServiceState() ServiceState {
	if t.State == TroubleDown && !t.Unconfirmed {
		return NotServed
	}
	return ServiceUnknown
}

// The values of [NodeStatus.Mode].
const (
	ModeActive      = "active"
	ModeStandby     = "standby"
	ModeMaintenance = "maintenance"
	ModeQuarantined = "quarantined"
	ModeDraining    = "draining"
	ModeDrained     = "drained"
)

// ModeOf returns the mode that shows restriction r. A drain has the mode [ModeDraining] until it is complete.
func ModeOf(r state.Restriction) string {
	switch r {
	case state.RestrictionStandby:
		return ModeStandby
	case state.RestrictionMaintenance:
		return ModeMaintenance
	case state.RestrictionQuarantine:
		return ModeQuarantined
	case state.RestrictionDrain, state.RestrictionReturnedDrain:
		return ModeDraining
	case state.Unrestricted, state.RestrictionSuspendedDrain, state.RestrictionUnmanaged, state.RestrictionBan:
	}
	return ModeActive
}

// Restriction returns the restriction that the node's mode shows. It returns state.Unrestricted for [ModeActive], and
// for a mode that this version does not know.
func (n NodeStatus) Restriction() state.Restriction {
	if n.Mode == ModeDrained {
		return state.RestrictionDrain
	}
	for r := range state.AllRestrictions.All() {
		if n.Mode != ModeActive && n.Mode == ModeOf(r) {
			return r
		}
	}
	return state.Unrestricted
}

// The values of [GroupStatus.Wanted].
const (
	WantedStarted = "started"
	WantedStopped = "stopped"
)

// TypedState returns the node's state. A newer daemon may report a value for which this version has no constant.
func (n NodeStatus) TypedState() state.NodeState { return state.NodeState(n.State) }

// Is reports whether the node is in one of the given states.
func (n NodeStatus) Is(states ...state.NodeState) bool {
	return slices.Contains(states, n.TypedState())
}

// TypedState returns the group's state. A newer daemon may report a value for which this version has no constant.
func (g GroupStatus) TypedState() state.GroupState { return state.GroupState(g.State) }

// Is reports whether the group is in one of the given states.
func (g GroupStatus) Is(states ...state.GroupState) bool {
	return slices.Contains(states, g.TypedState())
}

// Is reports whether the group would be in one of the given states.
func (g ForecastGroup) Is(states ...state.GroupState) bool {
	return slices.Contains(states, state.GroupState(g.State))
}
