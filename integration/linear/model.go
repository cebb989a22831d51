// Package linear checks that the control socket is linearizable while the cluster suffers faults: that one order of all
// operations, which keeps to the order in time, explains every answer. It knows the written contract, and nothing of
// picket's code. See DESIGN.md.
package linear

import (
	"fmt"
	"slices"
	"strings"
)

// remembered is how many cluster files the cluster keeps.
const remembered = 10

// The refusals that say something about the state. Any other one says only that nothing changed.
const (
	refusedRevision  = "REFUSED_REVISION"
	refusedUnknown   = "REFUSED_UNKNOWN"
	refusedUnmanaged = "REFUSED_UNMANAGED"
)

// Kinds of calls that are no operations of the socket: what a read says of one object, and the end of a history.
const (
	readFile     = "read file"
	readRevision = "read revision"
	readHistory  = "read history"
	readWanted   = "read wanted"
	readMode     = "read mode"
	theEnd       = "end"
)

// call is what a client asks for.
type call struct {
	kind     string
	node     string // of a mode or a ban
	text     string // what tells the file of an apply or a rollback from all others
	revision uint64 // the condition; 0 for none
	target   uint64 // of a rollback
	repeats  uint64 // it was answered before, with this index, and is sent again with its id
}

// answer is what a client learnt.
type answer struct {
	unknown  bool
	refused  string // the code
	index    uint64
	revision uint64
	text     string
	history  []uint64
	set      bool // the group is wanted stopped, the node is on standby
}

// object names the part of the cluster that a call is about. No answer about one depends on another, so each has a history of its
// own, and all are linearizable together if each is.
func (c call) object() string {
	switch c.kind {
	case "group-start", "group-stop", "group-manage", "group-unmanage", readWanted:
		return "group"
	case "group-ban", "group-unban":
		return "ban from " + c.node
	case "node-standby", "node-online", readMode:
		return "mode of " + c.node
	}
	return "file"
}

// value is the state of one object.
type value struct {
	// revisions are the remembered ones, that in force first. One of an apply whose answer was lost is unseen until it is read.
	revisions [remembered]uint64
	text      string
	set       bool // stopped, banned, on standby
	unmanaged bool
	ended     bool
}

const unseen = ^uint64(0)

// step reports whether a call may be answered so, and returns the state after it.
func step(v value, c call, a answer) (value, bool) {
	switch {
	case c.kind == theEnd:
		return value{ended: true}, true
	case a.unknown:
		// What never happened, or changed nothing, has its place behind the end. To try it everywhere before would double the
		// search with each such call.
		next, refused := order(v, c, unseen)
		if v.ended {
			return v, true
		}
		return next, refused == "" && next != v
	case c.repeats != 0:
		return v, a.refused == "" && a.index == c.repeats
	case strings.HasPrefix(c.kind, "read "):
		return read(v, c, a)
	case a.refused != "":
		return v, mayRefuse(v, c, a.refused)
	}
	next, refused := order(v, c, a.revision)
	switch {
	case refused != "" || c.object() != "file":
		return next, refused == ""
	case next == v: // that file is in force already
		return see(v, 0, a.revision)
	}
	return next, a.index == a.revision && rises(next.revisions)
}

// order carries out an operation as the contract says, or refuses it. A new file gets that revision.
func order(v value, c call, revision uint64) (next value, refused string) {
	switch c.kind {
	case "apply", "config-rollback":
		switch {
		case c.target != 0 && !slices.Contains(v.revisions[:], c.target):
			return v, refusedUnknown
		case c.revision != 0 && c.revision != v.revisions[0]:
			return v, refusedRevision
		case c.text != v.text:
			copy(v.revisions[1:], v.revisions[:])
			v.revisions[0], v.text = revision, c.text
		}
	case "group-start", "group-stop":
		if v.unmanaged {
			return v, refusedUnmanaged
		}
		v.set = c.kind == "group-stop"
	case "group-manage", "group-unmanage":
		v.unmanaged = c.kind == "group-unmanage"
	case "group-unban":
		if !v.set {
			return v, refusedUnknown
		}
		v.set = false
	case "group-ban", "node-standby", "node-online":
		v.set = c.kind != "node-online"
	}
	return v, ""
}

// mayRefuse reports whether the reason of a refusal is true.
func mayRefuse(v value, c call, code string) bool {
	switch code {
	case refusedRevision:
		return c.revision != v.revisions[0] // without a condition, too: when somebody else applies at the same time
	case refusedUnknown, refusedUnmanaged:
		_, refused := order(v, c, unseen)
		return refused == code
	}
	return true
}

// read reports whether a read shows the state.
func read(v value, c call, a answer) (value, bool) {
	switch c.kind {
	case readFile:
		next, ok := see(v, 0, a.revision)
		return next, ok && a.text == v.text
	case readRevision:
		return see(v, 0, a.revision)
	case readHistory:
		var shown [remembered]uint64
		ok := copy(shown[:], a.history) == len(a.history)
		for i := 0; ok && i < remembered; i++ {
			v, ok = see(v, i, shown[i])
		}
		return v, ok
	}
	return v, a.set == v.set
}

// see reports whether the i-th newest revision may have that number, which it has from then on.
func see(v value, i int, revision uint64) (value, bool) {
	if v.revisions[i] == unseen && revision != 0 {
		v.revisions[i] = revision
	}
	return v, v.revisions[i] == revision && rises(v.revisions)
}

// rises reports whether each known revision is above those before it.
func rises(newestFirst [remembered]uint64) bool {
	above := unseen
	for _, r := range newestFirst {
		if r == unseen || r == 0 {
			continue
		}
		if r >= above {
			return false
		}
		above = r
	}
	return true
}

// describe is a call with its answer, for people.
func describe(c call, a answer) string {
	s := strings.Join(strings.Fields(c.kind+" "+c.node+" "+c.text), " ")
	for _, f := range []struct {
		name string
		n    uint64
	}{{"to", c.target}, {"if", c.revision}, {"repeats", c.repeats}} {
		if f.n != 0 {
			s += fmt.Sprintf(" %s %d", f.name, f.n)
		}
	}
	switch {
	case a.unknown:
		return s + ": unknown"
	case a.refused != "":
		return s + ": " + a.refused
	case c.kind == readHistory:
		return fmt.Sprintf("%s: %v", s, a.history)
	case c.kind == readWanted:
		return fmt.Sprintf("%s: stopped %t", s, a.set)
	case c.kind == readMode:
		return fmt.Sprintf("%s: standby %t", s, a.set)
	}
	return strings.TrimSpace(fmt.Sprintf("%s: %d %s", s, max(a.index, a.revision), a.text))
}
