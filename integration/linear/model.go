// Package linear checks that the control socket is linearizable while the cluster suffers faults: that one order of all
// operations, which keeps to the order in time, explains every answer. It knows the written contract, and nothing of
// picket's code. See DESIGN.md.
package linear

import (
	"fmt"
	"slices"
	"strings"
)

// retainedRevisions is how many cluster files the cluster keeps.
const retainedRevisions = 10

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
	endOfHistory = "end"
)

// call is what a client asks for.
type call struct {
	kind     string
	node     string // of a mode or a ban
	text     string // what tells the file of an apply or a rollback from all others
	revision uint64 // the condition; 0 for none
	target   uint64 // of a rollback
	repeatOf uint64 // it was answered before, with this index, and is sent again with its id
}

// response is what a client learnt.
type response struct {
	unknown  bool
	refused  string // the code
	index    uint64
	revision uint64
	text     string
	history  []uint64
	flag     bool // the group is wanted stopped, the node is on standby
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

// objectState is the state of one object.
type objectState struct {
	// revisions are the remembered ones, that in force first. One of an apply whose answer was lost is unseen until it is read.
	revisions [retainedRevisions]uint64
	text      string
	flag      bool // stopped, banned, on standby
	unmanaged bool
	ended     bool
}

const unknownRevision = ^uint64(0)

// step reports whether a call may be answered so, and returns the state after it.
func step(v objectState, c call, a response) (objectState, bool) {
	switch {
	case c.kind == endOfHistory:
		return objectState{ended: true}, true
	case a.unknown:
		// What never happened, or changed nothing, has its place behind the end. To try it everywhere before would double the
		// search with each such call.
		next, refused := applyOperation(v, c, unknownRevision)
		if v.ended {
			return v, true
		}
		return next, refused == "" && next != v
	case c.repeatOf != 0:
		return v, a.refused == "" && a.index == c.repeatOf
	case strings.HasPrefix(c.kind, "read "):
		return checkRead(v, c, a)
	case a.refused != "":
		return v, isValidRefusal(v, c, a.refused)
	}
	next, refused := applyOperation(v, c, a.revision)
	switch {
	case refused != "" || c.object() != "file":
		return next, refused == ""
	case next == v: // that file is in force already
		return observeRevision(v, 0, a.revision)
	}
	return next, a.index == a.revision && revisionsIncrease(next.revisions)
}

// applyOperation carries out an operation as the contract says, or refuses it. A new file gets that revision.
func applyOperation(v objectState, c call, revision uint64) (next objectState, refused string) {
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
		v.flag = c.kind == "group-stop"
	case "group-manage", "group-unmanage":
		v.unmanaged = c.kind == "group-unmanage"
	case "group-unban":
		if !v.flag {
			return v, refusedUnknown
		}
		v.flag = false
	case "group-ban", "node-standby", "node-online":
		v.flag = c.kind != "node-online"
	}
	return v, ""
}

// isValidRefusal reports whether the reason of a refusal is true.
func isValidRefusal(v objectState, c call, code string) bool {
	switch code {
	case refusedRevision:
		return c.revision != v.revisions[0] // without a condition, too: when somebody else applies at the same time
	case refusedUnknown, refusedUnmanaged:
		_, refused := applyOperation(v, c, unknownRevision)
		return refused == code
	}
	return true
}

// checkRead reports whether a read shows the state.
func checkRead(v objectState, c call, a response) (objectState, bool) {
	switch c.kind {
	case readFile:
		next, ok := observeRevision(v, 0, a.revision)
		return next, ok && a.text == v.text
	case readRevision:
		return observeRevision(v, 0, a.revision)
	case readHistory:
		var shown [retainedRevisions]uint64
		ok := copy(shown[:], a.history) == len(a.history)
		for i := 0; ok && i < retainedRevisions; i++ {
			v, ok = observeRevision(v, i, shown[i])
		}
		return v, ok
	}
	return v, a.flag == v.flag
}

// observeRevision reports whether the i-th newest revision may have that number, which it has from then on.
func observeRevision(v objectState, i int, revision uint64) (objectState, bool) {
	if v.revisions[i] == unknownRevision && revision != 0 {
		v.revisions[i] = revision
	}
	return v, v.revisions[i] == revision && revisionsIncrease(v.revisions)
}

// revisionsIncrease reports whether each known revision is above those before it.
func revisionsIncrease(newestFirst [retainedRevisions]uint64) bool {
	above := unknownRevision
	for _, r := range newestFirst {
		if r == unknownRevision || r == 0 {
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
func describe(c call, a response) string {
	s := strings.Join(strings.Fields(c.kind+" "+c.node+" "+c.text), " ")
	for _, f := range []struct {
		name string
		n    uint64
	}{{"to", c.target}, {"if", c.revision}, {"repeats", c.repeatOf}} {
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
		return fmt.Sprintf("%s: stopped %t", s, a.flag)
	case c.kind == readMode:
		return fmt.Sprintf("%s: standby %t", s, a.flag)
	}
	return strings.TrimSpace(fmt.Sprintf("%s: %d %s", s, max(a.index, a.revision), a.text))
}
