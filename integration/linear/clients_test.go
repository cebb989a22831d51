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
	// maxIDs is how many ids the contract remembers. A repeat beyond that may rightly be done again.
	maxIDs = 1024
	// maxUnknown bounds the commands of one object that are given up with an unknown outcome: each makes the search longer.
	maxUnknown = 4
	// readTimeout is short, so that a paused daemon wakes up to questions that were asked after its successor had answered.
	readTimeout = 600 * time.Millisecond
)

// What is counted.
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

// recorder is what all clients have seen. They share it, as colleagues who talk to each other.
type recorder struct {
	mu         sync.Mutex
	history    []record
	counts     map[string]int
	unexpected []string          // answers that the contract does not know
	texts      map[uint64]string // of revisions
	revision   uint64            // the newest that was seen
	term       uint64
	unknown    map[string]int // by object
	idsUsed    int
	repeatable []command // that may be repeated
}

// command is one call as it is sent, once or more.
type command struct {
	call
	id   string
	term uint64 // in which it was done, as far as was known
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

// client is one user of the control sockets.
type client struct {
	*socketClient
	*recorder
	number int
	nodes  []string
	file   string // each applied one is this with a comment
	rand   *rand.Rand
	serial int
}

func (c *client) randomNode() string { return c.nodes[c.rand.IntN(len(c.nodes))] }

// sleepRandomly keeps the load low, and reports whether the play goes on.
func (c *client) sleepRandomly(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return false
	case <-time.After(time.Duration(c.rand.IntN(300)) * time.Millisecond):
		return true
	}
}

// runReader reads on one node, whatever happens to it.
func (c *client) runReader(ctx context.Context, stop <-chan struct{}, node string) {
	for c.sleepRandomly(stop) {
		c.read(ctx, node, readPaths[c.rand.IntN(len(readPaths))])
	}
}

// runWriter gives commands on any node, and looks at each on any node at once.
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

// read notes an answer that calls itself current, and reports whether it was one.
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

// commandKinds are drawn from, each as often as it stands here. The group is mostly managed, or it would refuse most.
var commandKinds = []string{
	"apply", "apply", "apply", "config-rollback",
	"group-start", "group-start", "group-stop", "group-stop", "group-unmanage", "group-manage", "group-manage",
	"group-ban", "group-unban", "group-unban", "node-standby", "node-standby", "node-online", "node-online",
}

// nextCommand makes the next command. One in six is the repeat of any that was done, as by somebody who never got the answer.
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
		cmd.target = known[max(0, len(known)-1-c.rand.IntN(retainedRevisions+3))] // some are forgotten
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

// requestBody is the operation of the contract.
func (c *client) requestBody(cmd command) map[string]any {
	op := map[string]any{"kind": cmd.kind, "id": cmd.id, "node": cmd.node, "revision": cmd.revision, "target": cmd.target}
	if strings.HasPrefix(cmd.kind, "group-") {
		op["group"] = cluster.WebGroup
	}
	if cmd.kind == "apply" {
		op["text"] = c.file + cmd.text
	}
	op["force"] = cmd.object() == "file" // whether a node could run the group is not the question
	return op
}

// attemptTimeout is how long the n-th try of a command waits. Some hang up at once, which loses answers in a cluster that is well,
// too. In the end it outlasts an apply that waits for a silent node.
func (c *client) attemptTimeout(cmd command, try int) time.Duration {
	var belowLimit bool // one that is refused after a lost answer stays unknown, also with an id
	c.withLock(func() { belowLimit = c.unknown[cmd.object()] < maxUnknown })
	if try == 0 && c.rand.IntN(6) == 0 && (belowLimit || cmd.repeatOf != 0) {
		return time.Duration(1+c.rand.IntN(8)) * time.Millisecond
	}
	return 500 * time.Millisecond << min(try, 4)
}

// send sends a command with an id to any node until its outcome is known, and one without until it may have happened.
func (c *client) send(ctx context.Context, cmd command) {
	var firstLost int64 // when it was first sent without an answer
	for try := 0; ctx.Err() == nil && (firstLost == 0 || cmd.id != ""); try++ {
		r := record{client: c.number, node: c.randomNode(), from: check.Now(), call: cmd.call}
		var a struct{ Index, Revision uint64 }
		f := c.request(ctx, c.attemptTimeout(cmd, try), r.node, "/v1/operate", c.requestBody(cmd), &a)
		r.to, r.response = check.Now(), response{index: a.Index, revision: a.Revision}
		switch f.Class {
		case "":
			if firstLost != 0 {
				r.from = firstLost
			}
			c.addRecord(r)
			c.recordSuccess(cmd, a.Index)
			return
		case "refused":
			r.response.refused = f.Code
			c.addRecord(r)
			c.count(countRefused)
			if firstLost != 0 {
				c.recordUnknown(cmd, r.from) // it had not happened by then, and may still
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

// recordUnknown notes that a command may happen at any time from then on. A repeat may not.
func (c *client) recordUnknown(cmd command, from int64) {
	if cmd.repeatOf == 0 {
		c.addRecord(record{client: c.number, from: from - 1, call: cmd.call, response: response{unknown: true}})
	}
}

// recordSuccess counts a command, and keeps it for repeats if it made an entry.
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
