//go:build integration

package linear

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	writers = 4
	// maxIDs is the number of command IDs that the cluster promises to remember. A repeat of an older command
	// may legitimately be executed again.
	maxIDs = 1024
	// maxUnknown limits the commands for one object that are abandoned with an unknown outcome, because each
	// makes the search longer.
	maxUnknown = 4
	// readTimeout is short, so that a paused leader resumes to find requests that were sent after its successor
	// had already responded.
	readTimeout = 600 * time.Millisecond
)

// The names of the counters.
const (
	countDone             = "commands done"
	countApplied          = "files applied"
	countRefused          = "refusals"
	countLost             = "answers lost"
	countUnknown          = "outcomes unknown for good"
	countUnavailable      = "unavailable"
	countRepeats          = "repeats"
	countLaterTermRepeats = "repeats in a later term"
	countReads            = "current reads"
	countUnconfirmedReads = "reads that claim nothing"
)

// A recorder holds everything that the clients have observed. They share it, so one client can act on what
// another has seen.
type recorder struct {
	mu         sync.Mutex
	history    []record
	counts     map[string]int
	unexpected []string          // responses that the contract does not define
	texts      map[uint64]string // the configuration text of each revision
	revision   uint64            // the newest revision observed
	term       uint64
	unknown    map[string]int // the number of unknown outcomes, by object
	idsUsed    int
	repeatable []command // successful commands that may be sent again
}

// A command is a call in the form in which it is sent, possibly more than once.
type command struct {
	call
	id   string
	term uint64 // the newest term known when the command succeeded
}

func (n *recorder) withLock(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *recorder) count(what string) { n.withLock(func() { n.counts[what]++ }) }

func (n *recorder) addRecord(r record) {
	n.withLock(func() {
		n.history = append(n.history, r)
		n.revision = max(n.revision, r.response.revision)
		switch {
		case r.response.unknown:
			n.unknown[r.call.object()]++
			n.counts[countUnknown]++
		case r.call.kind == readFile:
			n.texts[r.response.revision] = r.response.text
		case r.call.text != "" && r.response.refused == "":
			n.texts[r.response.revision] = r.call.text
		}
	})
}

// A client is one user of the control sockets.
type client struct {
	*socketClient
	*recorder
	number int
	nodes  []string
	file   string // the base configuration; each apply appends a unique comment
	rand   *rand.Rand
	serial int
}

func (c *client) randomNode() string { return c.nodes[c.rand.IntN(len(c.nodes))] }

// sleepRandomly pauses for up to 300 ms to keep the load low. It returns false if stop is closed first.
func (c *client) sleepRandomly(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return false
	case <-time.After(time.Duration(c.rand.IntN(300)) * time.Millisecond):
		return true
	}
}

// runReader reads from one node until stop is closed, whatever happens to that node.
func (c *client) runReader(ctx context.Context, stop <-chan struct{}, node string) {
	for c.sleepRandomly(stop) {
		c.read(ctx, node, readPaths[c.rand.IntN(len(readPaths))])
	}
}

// runWriter sends commands to random nodes until stop is closed. It follows each command immediately with a
// read from a random node.
func (c *client) runWriter(ctx context.Context, stop <-chan struct{}) {
	for c.sleepRandomly(stop) {
		cmd := c.nextCommand()
		c.send(ctx, cmd)
		path := "/v1/status"
		if cmd.object() == "file" {
			path = readPaths[c.rand.IntN(len(readPaths))]
		}
		c.read(ctx, c.randomNode(), path)
	}
}

var readPaths = []string{"/v1/status", "/v1/config", "/v1/config-history"}

// read sends one read to a node and reports whether the response claims to be current. Only such a response is
// added to the history.
func (c *client) read(ctx context.Context, node, path string) (current bool) {
	r := record{client: c.number, node: node, from: check.Now()}
	observe := func(what call, a response) {
		r.to, r.call, r.response, current = max(r.to, check.Now()), what, a, true
		c.addRecord(r)
	}
	switch path {
	case "/v1/status":
		s, ok := c.readStatus(ctx, readTimeout, node)
		if !ok {
			break
		}
		observe(call{kind: readRevision}, response{revision: s.Revision})
		for _, g := range s.Groups {
			observe(call{kind: readWanted}, response{flag: g.Wanted == "stopped"})
		}
		for _, n := range s.Nodes {
			observe(call{kind: readMode, node: n.Name}, response{flag: n.Mode == "standby"})
		}
		c.withLock(func() { c.term = max(c.term, s.Term) })
	case "/v1/config":
		var t struct {
			Source    string
			Revision  uint64
			LastKnown bool `json:"last_known"`
		}
		if c.request(ctx, readTimeout, node, path, nil, &t).Class == "" && !t.LastKnown {
			observe(call{kind: readFile}, response{revision: t.Revision, text: strings.TrimPrefix(t.Source, c.file)})
		}
	case "/v1/config-history":
		var list []struct {
			Revision  uint64
			LastKnown bool `json:"last_known"`
		}
		if c.request(ctx, readTimeout, node, path, nil, &list).Class == "" && len(list) > 0 && !list[0].LastKnown {
			var a response
			for _, h := range slices.Backward(list) {
				a.history = append(a.history, h.Revision)
			}
			observe(call{kind: readHistory}, a)
		}
	}
	c.count(map[bool]string{true: countReads, false: countUnconfirmedReads}[current])
	return current
}

// commandKinds lists the kinds of command to choose from, weighted by repetition. The group is kept managed
// most of the time, because it would otherwise refuse most commands.
var commandKinds = []string{
	"apply", "apply", "apply", "config-rollback",
	"group-start", "group-start", "group-stop", "group-stop", "group-unmanage", "group-manage", "group-manage",
	"group-ban", "group-unban", "group-unban", "node-standby", "node-standby", "node-online", "node-online",
}

// nextCommand chooses the next command. One in six repeats a successful command, as a client that never
// received the response would.
func (c *client) nextCommand() (cmd command) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.repeatable) > 0 && (c.rand.IntN(6) == 0 || c.idsUsed == maxIDs) {
		return c.repeatable[c.rand.IntN(len(c.repeatable))]
	}
	c.serial++
	name := fmt.Sprintf("client-%d-%d", c.number, c.serial)
	switch cmd.kind = commandKinds[c.rand.IntN(len(commandKinds))]; cmd.kind {
	case "apply":
		if cmd.text = "# " + name + "\n"; c.rand.IntN(4) != 0 {
			cmd.revision = c.revision
		}
	case "config-rollback":
		known := slices.Sorted(maps.Keys(c.texts))
		cmd.target = known[max(0, len(known)-1-c.rand.IntN(retainedRevisions+3))] // Some targets are no longer retained.
		cmd.text, cmd.revision = c.texts[cmd.target], c.revision
	case "group-ban", "group-unban", "node-standby", "node-online":
		cmd.node = c.randomNode()
	}
	if c.rand.IntN(4) != 0 || c.unknown[cmd.object()] >= maxUnknown {
		cmd.id = name
		c.idsUsed++
	}
	return cmd
}

// requestBody returns the body of the /v1/operate request for cmd.
func (c *client) requestBody(cmd command) map[string]any {
	op := map[string]any{"kind": cmd.kind, "id": cmd.id, "node": cmd.node, "revision": cmd.revision, "target": cmd.target}
	if strings.HasPrefix(cmd.kind, "group-") {
		op["group"] = cluster.WebGroup
	}
	if cmd.kind == "apply" {
		op["text"] = c.file + cmd.text
	}
	op["force"] = cmd.object() == "file" // Whether a node could run the group is not under test.
	return op
}

// attemptTimeout returns the timeout for the given attempt to send cmd. Some first attempts disconnect almost
// immediately, which loses responses even in a healthy cluster. The timeout grows until it outlasts an apply
// that waits for an unreachable node.
func (c *client) attemptTimeout(cmd command, try int) time.Duration {
	var belowLimit bool // A refusal after a lost response leaves the outcome unknown, even with an ID.
	c.withLock(func() { belowLimit = c.unknown[cmd.object()] < maxUnknown })
	if try == 0 && c.rand.IntN(6) == 0 && (belowLimit || cmd.repeatOf != 0) {
		return time.Duration(1+c.rand.IntN(8)) * time.Millisecond
	}
	return 500 * time.Millisecond << min(try, 4)
}

// send sends cmd to random nodes and records the outcome. A command with an ID is retried until its outcome is
// known. A command without one is retried only until it may have taken effect.
func (c *client) send(ctx context.Context, cmd command) {
	var firstLost int64 // the start of the first attempt whose response was lost
	for try := 0; ctx.Err() == nil && (firstLost == 0 || cmd.id != ""); try++ {
		r := record{client: c.number, node: c.randomNode(), from: check.Now(), call: cmd.call}
		var a struct {
			Changed         bool
			Index, Revision uint64
		}
		f := c.request(ctx, c.attemptTimeout(cmd, try), r.node, "/v1/operate", c.requestBody(cmd), &a)
		r.to, r.response = check.Now(), response{index: a.Index, revision: a.Revision}
		switch f.Class {
		case "":
			if firstLost != 0 && !a.Changed {
				c.recordUnknown(cmd, r.from) // As after a refusal, nothing records the ID, so the lost attempt may still take effect.
			}
			if firstLost != 0 {
				r.from = firstLost
			}
			if r.response.unchanged = !a.Changed; r.response.unchanged {
				a.Index = 0 // The command has no log entry.
			}
			c.addRecord(r)
			c.recordSuccess(cmd, a.Index)
			return
		case "refused":
			r.response.refused = f.Code
			c.addRecord(r)
			c.count(countRefused)
			if firstLost != 0 {
				c.recordUnknown(cmd, r.from) // The lost attempt had not taken effect by then, but still may.
			}
			return
		case "unavailable":
			c.count(countUnavailable)
			c.sleepRandomly(ctx.Done())
			continue
		case "unknown":
			c.count(countLost)
		default:
			c.withLock(func() { c.unexpected = append(c.unexpected, fmt.Sprintf("%s on %s: %+v", cmd.kind, r.node, f)) })
		}
		if firstLost == 0 {
			firstLost = r.from
		}
	}
	if firstLost != 0 {
		c.recordUnknown(cmd, firstLost)
	}
}

// recordUnknown records that cmd may take effect at any time after from. It ignores a repeat, which must have
// no effect.
func (c *client) recordUnknown(cmd command, from int64) {
	if cmd.repeatOf == 0 {
		c.addRecord(record{client: c.number, from: from - 1, call: cmd.call, response: response{unknown: true}})
	}
}

// recordSuccess counts a successful command. It keeps the command for later repeats if it has an ID and created
// a log entry.
func (c *client) recordSuccess(cmd command, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cmd.repeatOf != 0 {
		if c.counts[countRepeats]++; c.term > cmd.term {
			c.counts[countLaterTermRepeats]++
		}
		return
	}
	if c.counts[countDone]++; cmd.object() == "file" && index != 0 {
		c.counts[countApplied]++
	}
	if cmd.id != "" && index != 0 {
		cmd.repeatOf, cmd.term = index, c.term
		c.repeatable = append(c.repeatable, cmd)
	}
}
