package reason

// Traits is a set of properties of a code. The catalogue declares them, so that no caller needs its own list of codes. The
// state machine must not use them, because its rules cannot change within a log format.
type Traits uint32

// Every code has exactly one of these traits, which says what it asks of an operator when it is a condition.
const (
	Informs     Traits = 1 << iota // It explains a state or a decision.
	Requested                      // It reminds operators of their own request.
	Transient                      // It normally ends without an operator.
	NeedsRepair                    // It needs an operator, but not immediately.
	Urgent                         // It needs an operator now.

	// Demands is the set of these traits.
	Demands = Informs | Requested | Transient | NeedsRepair | Urgent
)

// A code may have any number of these traits.
const (
	// AboutLostNode marks the stages of a node from its loss, through fencing, to its return.
	AboutLostNode Traits = Urgent << (iota + 1)
	// AboutUnreadyReplica marks a replica that cannot take over.
	AboutUnreadyReplica
	// AboutLeadership marks the absence of a leader or of quorum.
	AboutLeadership
	// AboutLink marks the state of a heartbeat link or its interface.
	AboutLink
	// ThreatensQuorum marks a voter that does not count toward quorum.
	ThreatensQuorum
	// OpensFence marks a reason for fencing a node, as opposed to the progress or the result of fencing.
	OpensFence
	// ServiceFailure marks a reason for releasing a group that is already of no use to its clients.
	ServiceFailure
	// PreparesTarget marks a reason for releasing a group for which the next node can prepare in advance.
	PreparesTarget
	// AdmitsNode marks the reason why a node is chosen or eligible for a group.
	AdmitsNode
	// AwaitsGroup marks a group that is down only because of the group that its argument "group" names.
	AwaitsGroup
	// Noteworthy marks a group's reason that is a condition even if the group is neither held nor failed.
	Noteworthy
	// DoubtsService marks a sign that a running group may not be serving its clients.
	DoubtsService
	// Standing marks a warning that picket wait healthy ignores, because waiting would not end it, or because it affects
	// neither the services nor failover.
	Standing
	// DeniesService marks a condition with which a running resource reports that it cannot serve its clients. That is an outage
	// of the argument "group" while it runs on "node", but not a failure. The argument "age" says how long it has lasted.
	DeniesService
)

// Has reports whether c has any of the traits t. A code from a newer version has none.
func (c Code) Has(t Traits) bool { return define(c).traits&t != 0 }

// CodesWith returns the codes that have any of the traits t, in order.
func CodesWith(t Traits) (codes []Code) {
	for _, d := range catalogue {
		if d.traits&t != 0 {
			codes = append(codes, d.code)
		}
	}
	return codes
}
