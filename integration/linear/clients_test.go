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
	// maxOpen bounds the commands of one object that are given up with an unknown outcome: each makes the search longer.
	maxOpen = 4
	// readPatience is short, so that a paused daemon wakes up to questions that were asked after its successor had answered.
	readPatience = 600 * time.Millisecond
)

// What is counted.
const (
	countDone      = "commands done"
	countApplied   = "files applied"
	countRefused   = "refusals"
	countLost      = "answers lost"
	countOpen      = "outcomes unknown for good"
	countNothing   = "unavailable"
	countRepeats   = "repeats"
	countElsewhere = "repeats in a later term"
	countReads     = "current reads"
	countOld       = "reads that claim nothing"
)

// notebook is what all clients have seen. They share it, as colleagues who talk to each other.
type notebook struct {
	mu       sync.Mutex
	history  []record
	counts   map[string]int
	wrong    []string          // answers that the contract does not know
	texts    map[uint64]string // of revisions
	revision uint64            // the newest that was seen
	term     uint64
	open     map[string]int // by object
	ids      int
	done     []command // that may be repeated
}

// command is one call as it is sent, once or more.
type command struct {
	call
	id   string
	term uint64 // in which it was done, as far as was known
}

func (n *notebook) with(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *notebook) count(what string) { n.with(func() { n.counts[what]++ }) }

func (n *notebook) note(r record) {
	n.with(func() {
		n.history = append(n.history, r)
		n.revision = max(n.revision, r.answer.revision)
		switch {
		case r.answer.unknown:
			n.open[r.call.object()]++
			n.counts[countOpen]++
		case r.call.kind == readFile:
			n.texts[r.answer.revision] = r.answer.text
		case r.call.text != "" && r.answer.refused == "":
			n.texts[r.answer.revision] = r.call.text
		}
	})
}

// client is one user of the control sockets.
type client struct {
	*sockets
	*notebook
	number int
	nodes  []string
	file   string // each applied one is this with a comment
	rand   *rand.Rand
	serial int
}

func (c *client) anyNode() string { return c.nodes[c.rand.IntN(len(c.nodes))] }

// rest keeps the load low, and reports whether the play goes on.
func (c *client) rest(over <-chan struct{}) bool {
	select {
	case <-over:
		return false
	case <-time.After(time.Duration(c.rand.IntN(300)) * time.Millisecond):
		return true
	}
}

// watch reads on one node, whatever happens to it.
func (c *client) watch(ctx context.Context, over <-chan struct{}, node string) {
	for c.rest(over) {
		c.read(ctx, node, reads[c.rand.IntN(len(reads))])
	}
}

// work gives commands on any node, and looks at each on any node at once.
func (c *client) work(ctx context.Context, over <-chan struct{}) {
	for c.rest(over) {
		cmd := c.draw()
		c.send(ctx, cmd)
		path := "/v1/status"
		if cmd.object() == "file" {
			path = reads[c.rand.IntN(len(reads))]
		}
		c.read(ctx, c.anyNode(), path)
	}
}

var reads = []string{"/v1/status", "/v1/config", "/v1/config-history"}

// read notes an answer that calls itself current, and reports whether it was one.
func (c *client) read(ctx context.Context, node, path string) (current bool) {
	r := record{client: c.number, via: node, from: check.Now()}
	saw := func(what call, a answer) {
		r.to, r.call, r.answer, current = max(r.to, check.Now()), what, a, true
		c.note(r)
	}
	switch path {
	case "/v1/status":
		s, ok := c.status(ctx, readPatience, node)
		if !ok {
			break
		}
		saw(call{kind: readRevision}, answer{revision: s.Revision})
		for _, g := range s.Groups {
			saw(call{kind: readWanted}, answer{set: g.Wanted == "stopped"})
		}
		for _, n := range s.Nodes {
			saw(call{kind: readMode, node: n.Name}, answer{set: n.Mode == "standby"})
		}
		c.with(func() { c.term = max(c.term, s.Term) })
	case "/v1/config":
		var t struct {
			Source    string
			Revision  uint64
			LastKnown bool `json:"last_known"`
		}
		if c.ask(ctx, readPatience, node, path, nil, &t).Class == "" && !t.LastKnown {
			saw(call{kind: readFile}, answer{revision: t.Revision, text: strings.TrimPrefix(t.Source, c.file)})
		}
	case "/v1/config-history":
		var list []struct {
			Revision  uint64
			LastKnown bool `json:"last_known"`
		}
		if c.ask(ctx, readPatience, node, path, nil, &list).Class == "" && len(list) > 0 && !list[0].LastKnown {
			var a answer
			for _, h := range slices.Backward(list) {
				a.history = append(a.history, h.Revision)
			}
			saw(call{kind: readHistory}, a)
		}
	}
	c.count(map[bool]string{true: countReads, false: countOld}[current])
	return current
}

// kinds are drawn from, each as often as it stands here. The group is mostly managed, or it would refuse most.
var kinds = []string{
	"apply", "apply", "apply", "config-rollback",
	"group-start", "group-start", "group-stop", "group-stop", "group-unmanage", "group-manage", "group-manage",
	"group-ban", "group-unban", "group-unban", "node-standby", "node-standby", "node-online", "node-online",
}

// draw makes the next command. One in six is the repeat of any that was done, as by somebody who never got the answer.
func (c *client) draw() (cmd command) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.done) > 0 && (c.rand.IntN(6) == 0 || c.ids == maxIDs) {
		return c.done[c.rand.IntN(len(c.done))]
	}
	c.serial++
	name := fmt.Sprintf("client-%d-%d", c.number, c.serial)
	switch cmd.kind = kinds[c.rand.IntN(len(kinds))]; cmd.kind {
	case "apply":
		if cmd.text = "# " + name + "\n"; c.rand.IntN(4) != 0 {
			cmd.revision = c.revision
		}
	case "config-rollback":
		known := slices.Sorted(maps.Keys(c.texts))
		cmd.target = known[max(0, len(known)-1-c.rand.IntN(remembered+3))] // some are forgotten
		cmd.text, cmd.revision = c.texts[cmd.target], c.revision
	case "group-ban", "group-unban", "node-standby", "node-online":
		cmd.node = c.anyNode()
	}
	if c.rand.IntN(4) != 0 || c.open[cmd.object()] >= maxOpen {
		cmd.id = name
		c.ids++
	}
	return cmd
}

// body is the operation of the contract.
func (c *client) body(cmd command) map[string]any {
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

// patience is how long the n-th try of a command waits. Some hang up at once, which loses answers in a cluster that is well,
// too. In the end it outlasts an apply that waits for a silent node.
func (c *client) patience(cmd command, try int) time.Duration {
	var few bool // one that is refused after a lost answer stays unknown, also with an id
	c.with(func() { few = c.open[cmd.object()] < maxOpen })
	if try == 0 && c.rand.IntN(6) == 0 && (few || cmd.repeats != 0) {
		return time.Duration(1+c.rand.IntN(8)) * time.Millisecond
	}
	return 500 * time.Millisecond << min(try, 4)
}

// send sends a command with an id to any node until its outcome is known, and one without until it may have happened.
func (c *client) send(ctx context.Context, cmd command) {
	var lost int64 // when it was first sent without an answer
	for try := 0; ctx.Err() == nil && (lost == 0 || cmd.id != ""); try++ {
		r := record{client: c.number, via: c.anyNode(), from: check.Now(), call: cmd.call}
		var a struct{ Index, Revision uint64 }
		f := c.ask(ctx, c.patience(cmd, try), r.via, "/v1/operate", c.body(cmd), &a)
		r.to, r.answer = check.Now(), answer{index: a.Index, revision: a.Revision}
		switch f.Class {
		case "":
			if lost != 0 {
				r.from = lost
			}
			c.note(r)
			c.succeeded(cmd, a.Index)
			return
		case "refused":
			r.answer.refused = f.Code
			c.note(r)
			c.count(countRefused)
			if lost != 0 {
				c.giveUp(cmd, r.from) // it had not happened by then, and may still
			}
			return
		case "unavailable":
			c.count(countNothing)
			c.rest(ctx.Done())
			continue
		case "unknown":
			c.count(countLost)
		default:
			c.with(func() { c.wrong = append(c.wrong, fmt.Sprintf("%s on %s: %+v", cmd.kind, r.via, f)) })
		}
		if lost == 0 {
			lost = r.from
		}
	}
	if lost != 0 {
		c.giveUp(cmd, lost)
	}
}

// giveUp notes that a command may happen at any time from then on. A repeat may not.
func (c *client) giveUp(cmd command, from int64) {
	if cmd.repeats == 0 {
		c.note(record{client: c.number, from: from - 1, call: cmd.call, answer: answer{unknown: true}})
	}
}

// succeeded counts a command, and keeps it for repeats if it made an entry.
func (c *client) succeeded(cmd command, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cmd.repeats != 0 {
		if c.counts[countRepeats]++; c.term > cmd.term {
			c.counts[countElsewhere]++
		}
		return
	}
	if c.counts[countDone]++; cmd.object() == "file" && index != 0 {
		c.counts[countApplied]++
	}
	if cmd.id != "" && index != 0 {
		cmd.repeats, cmd.term = index, c.term
		c.done = append(c.done, cmd)
	}
}
