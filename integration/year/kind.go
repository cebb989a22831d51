package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// harm says what a trouble may cost while it lasts. Judges excuse that, and nothing else.
type harm uint32

const (
	// Of the group:

	interrupts    harm = 1 << iota // its service may be stopped, and has to come back
	suspends                       // it need not be served at all
	unfit                          // it cannot start on the node
	delays                         // its starts and stops may take all their time
	unmanaged                      // nobody restarts it or takes it over
	unseen                         // its check cannot tell
	twice                          // a person has set its address on another node
	stallsCommits                  // its commits may wait for a standby

	// Of the node:

	lost       // it is silent, so it may lose its power
	leaves     // it gives everything up, and has no vote
	blinks     // its daemon is gone for a moment, which only a cluster that has all nodes has to bear
	closed     // it has to give its groups away
	handsOff   // nothing there is started, stopped or fenced
	noPublic   // its cable to the clients does not work
	noPrivate  // its other cable does not
	apart      // it does not reach the next node
	unprovable // its fence device proves nothing
	unarmed    // it reaches no fence device
	deceives   // its fence device calls it off while it runs
	noVote     // the third vote of two nodes is not to be had
	cannotStop // a service there cannot be stopped, so it may be fenced
	wrongClock // the times that it records are wrong

	// everywhere makes all that hold of each node.
	everywhere
	// lingers says that nobody ends it: it lasts until a remedy does.
	lingers
)

// disruptive is the harm that excuses outages of every group on a node.
const disruptive = lost | leaves | noPublic

// family is the kinds that public reports are counted for together.
type family struct {
	name  string
	kinds []kind
}

var families = []family{
	{"service", serviceKinds}, {"hand", handKinds}, {"package", packageKinds}, {"edit", editKinds}, {"order", orderKinds},
	{"disk", diskKinds}, {"clock", clockKinds}, {"network", networkKinds}, {"names", nameKinds}, {"fence", fenceKinds},
	{"power", powerKinds}, {"daemon", daemonKinds}, {"upgrade", upgradeKinds},
}

// kind is one thing that happens in ordinary life.
type kind struct {
	name string
	harm harm
	// where is the role that it has to hit, and only the group; "" for any.
	where, only string
	// lasts is its longest time; 0 for what is over when it is done.
	lasts time.Duration
	// uses names what of a node it changes. An event that finds that in use is left out.
	uses string
	// then lists kinds that bring to light what this one only prepares.
	then []string
	// play does it, and undoes it after its time. An error says that it did not come about.
	play func(t *turn) error
}

func kindNamed(name string) *kind {
	for _, kinds := range [][]kind{pairKinds, databaseKinds, storyKinds} {
		if i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name }); i >= 0 {
			return &kinds[i]
		}
	}
	for _, f := range families {
		for i := range f.kinds {
			if f.kinds[i].name == name {
				return &f.kinds[i]
			}
		}
	}
	return nil
}

// turn is an event that is being played.
type turn struct {
	*world
	event
	ctx  context.Context
	node string
	g    *group
	// gaveUp is why something was not put back.
	gaveUp error
}

// wait lets the time of the event pass.
func (t *turn) wait() { sleep(t.ctx, t.lasts) }

// pick is one of the variants.
func pick[T any](t *turn, variants ...T) T { return variants[t.n%len(variants)] }

// expand puts the node and the group of the event into a command line.
func (t *turn) expand(line string) string {
	return strings.NewReplacer("NODE", t.node, "GROUP", t.group, "LASTS", t.lasts.String(), "ADDRESS", t.g.address).Replace(line)
}

// sh runs a command line on the node of the event.
func (t *turn) sh(line string) error { return t.world.sh(t.ctx, t.node, t.expand(line)) }

// order gives a command to picket, on whichever node answers.
func (t *turn) order(line string) error { return t.world.order(t.ctx, t.n, t.expand(line)) }

// insist repeats something until it succeeds, or the week is over: what a person has changed, he puts back.
func (t *turn) insist(do func() error) {
	err := do()
	for err != nil && sleep(t.ctx, 500*time.Millisecond) {
		if last := do(); t.ctx.Err() == nil {
			err = last
		}
	}
	t.gaveUp = cmp.Or(t.gaveUp, err)
}

// each plays for all nodes side by side, and fails if it came about on none.
func each(play func(*turn) error) func(*turn) error {
	return func(t *turn) error {
		results := make(chan error)
		for i, n := range t.Nodes {
			one := *t
			one.node, one.n = n, t.n+i
			go func() { results <- play(&one) }()
		}
		err := <-results
		for range t.Nodes[1:] {
			if <-results == nil {
				err = nil
			}
		}
		return err
	}
}

// shell is a kind that is a command line, and another after its time. A reboot undoes it as well.
func shell(do, undo string) func(*turn) error {
	return func(t *turn) error {
		err := t.sh(do)
		if undo != "" {
			t.wait()
			_ = t.sh(undo) // the machine may be off, or another boot
		}
		return err
	}
}

// ordered is a kind that is a command of picket, and another after its time.
func ordered(do, undo string) func(*turn) error {
	return func(t *turn) error {
		err := t.order(do)
		if err == nil {
			t.wait()
		}
		if undo != "" && !refused(err) { // what had no answer may have happened
			t.insist(func() error { return unlessRefused(t.order(undo)) })
		}
		return err
	}
}

// knob is a kind that is a file which scripts and services look for.
func knob(name string) func(*turn) error {
	return func(t *turn) error { return t.file("knobs/"+t.expand(name), "", 0o644) }
}

// file puts a file below /etc/picket of the node for the time of the event, then what was there before. Mode 0 takes it
// away.
func (t *turn) file(path, text string, mode uint32) error {
	restore, err := t.replace(t.node, path, text, mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	t.wait()
	return restore()
}
