package resources

import "context"

// Confiner is implemented by a Resource whose processes run in a cgroup of their own, to which the daemon can attach the packet filter
// that enforces a service deadline.
//
// A successful Stop should remove that cgroup. The closed sockets of a silenced service then keep their filter, and never deliver
// what the service wrote after its deadline.
type Confiner interface {
	// Confine is called before each Start of a resource with a service deadline. It creates the cgroup in which that Start runs the
	// service, and returns its directory in the cgroup v2 hierarchy. Start may be called even if Confine fails.
	Confine(ctx context.Context) (dir string, err error)
	// Escape describes the part of the running service that is outside that cgroup, and the remedy, or returns "" if it finds none.
	// The text is written to the Raft log, so it must not keep changing. An error means that the answer is unknown.
	Escape(ctx context.Context) (string, error)
}

// Coverage says whether the service deadline applies to a running resource.
type Coverage struct {
	// Checked is false if that is unknown.
	Checked bool
	// Gap describes what escapes the deadline. It is empty if nothing does.
	Gap string
}
