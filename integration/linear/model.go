// Package linear checks that the control socket is linearizable while faults are injected into the cluster: a
// single order of all operations, consistent with real time, must explain every response. The package models
// the documented contract and is independent of picket's implementation. See DESIGN.md.
package linear

import (
	"fmt"
	"slices"
	"strings"
)

// retainedRevisions is the number of configuration revisions that the cluster keeps.
const retainedRevisions = 10

// These refusal codes reveal something about the state. Any other code shows only that nothing changed.
const (
	refusedRevision  = "REFUSED_REVISION"
	refusedUnknown   = "REFUSED_UNKNOWN"
	refusedUnmanaged = "REFUSED_UNMANAGED"
)

// These kinds of call are not operations of the control socket. They represent what a read shows about one
// object, and the end of a history.
const (
	readFile     = "read file"
	readRevision = "read revision"
	readHistory  = "read history"
	readWanted   = "read wanted"
	readMode     = "read mode"
	endOfHistory = "end"
)

// A call is a client's request.
type call struct {
	kind     string
	node     string // the node whose mode or ban is concerned
	text     string // the text that makes the configuration of an apply or rollback unique
	revision uint64 // the revision that must be active; 0 for no condition
	target   uint64 // the revision to roll back to
	// repeatOf is nonzero if the call already succeeded and is being sent again with the same ID. It is the log
	// index in the original response.
	repeatOf uint64
}

// A response is what a client learned from a call.
type response struct {
	unknown bool
	refused string // the reason code of a refusal
	// unchanged is true if the call succeeded because the cluster already was in the requested state.
	unchanged bool
	index     uint64
	revision  uint64
	text      string
	history   []uint64
	flag      bool // the group is meant to be stopped, or the node is on standby
}

// object returns the name of the part of the cluster state that the call concerns. No response about one object
// depends on another object, so each has its own history, and the whole history is linearizable if each of them
// is.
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

// An objectState is the state of one object.
type objectState struct {
	// revisions holds the retained revisions, starting with the active one. The revision of an apply whose
	// response was lost is unknownRevision until a read reveals it.
	revisions [retainedRevisions]uint64
	text      string
	flag      bool // stopped, banned or on standby, depending on the object
	unmanaged bool
	ended     bool
}

const unknownRevision = ^uint64(0)

// stepModel returns the state after call c, and reports whether the contract allows response a in state v.
func stepModel(v objectState, c call, a response) (objectState, bool) {
	switch {
	case c.kind == endOfHistory:
		return objectState{ended: true}, true
	case a.unknown:
		// A call that never happened or changed nothing is placed after the end of the history. Trying it at
		// every earlier position would double the search for each such call.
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
	case a.unchanged:
		return checkUnchanged(v, c, a)
	}
	next, refused := applyOperation(v, c, a.revision)
	if refused != "" || c.object() != "file" {
		return next, refused == ""
	}
	return next, next != v && a.index == a.revision && revisionsIncrease(next.revisions)
}

// checkUnchanged reports whether state v justifies the response that call c had nothing to change.
func checkUnchanged(v objectState, c call, a response) (objectState, bool) {
	switch {
	case c.kind == "group-unban":
		return v, !v.flag
	case c.object() != "file":
		next, refused := applyOperation(v, c, unknownRevision)
		return v, refused == "" && next == v
	}
	// A conditional call that is repeated finds its revision replaced by its own result.
	next, ok := observeRevision(v, 0, a.revision)
	return next, ok && c.text == v.text && (c.revision == 0 || slices.Contains(v.revisions[:2], c.revision))
}

// applyOperation performs an operation as the contract specifies, or returns the code with which it must be
// refused. A new configuration gets the given revision.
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

// isValidRefusal reports whether state v justifies refusing c with the given code.
func isValidRefusal(v objectState, c call, code string) bool {
	switch code {
	case refusedRevision:
		return c.revision != v.revisions[0] // Even an unconditional apply is refused if another client applies concurrently.
	case refusedUnknown, refusedUnmanaged:
		_, refused := applyOperation(v, c, unknownRevision)
		return refused == code
	}
	return true
}

// checkRead reports whether a read is consistent with state v. The returned state includes the revisions that
// the read has revealed.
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

// observeRevision reports whether the i-th newest revision can have the given number. If its number was
// unknown, the returned state records it.
func observeRevision(v objectState, i int, revision uint64) (objectState, bool) {
	if v.revisions[i] == unknownRevision && revision != 0 {
		v.revisions[i] = revision
	}
	return v, v.revisions[i] == revision && revisionsIncrease(v.revisions)
}

// revisionsIncrease reports whether each known revision is greater than all older ones.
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

// describe returns a human-readable description of a call and its response.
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
	case a.unchanged:
		return s + ": unchanged"
	case c.kind == readHistory:
		return fmt.Sprintf("%s: %v", s, a.history)
	case c.kind == readWanted:
		return fmt.Sprintf("%s: stopped %t", s, a.flag)
	case c.kind == readMode:
		return fmt.Sprintf("%s: standby %t", s, a.flag)
	}
	return strings.TrimSpace(fmt.Sprintf("%s: %d %s", s, max(a.index, a.revision), a.text))
}
