package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// impact says what a trouble may cost while it lasts. Judges excuse that, and nothing else.
type impact uint32

const (
	// Of the group:

	groupInterrupted    impact = 1 << iota // its service may be stopped, and has to come back
	groupSuspended                         // it need not be served at all
	groupCannotStart                       // it cannot start on the node
	groupSlow                              // its starts and stops may take all their time
	groupUnmanaged                         // nobody restarts it or takes it over
	groupUnmonitored                       // its check cannot tell
	groupDuplicateVIP                      // a person has set its address on another node
	groupCommitsStalled                    // its commits may wait for a standby

	// Of the node:

	nodeUnreachable    // it is silent, so it may lose its power
	nodeLeaves         // it gives everything up, and has no vote
	nodeDaemonRestarts // its daemon is gone for a moment, which only a cluster that has all nodes has to bear
	nodeEvacuated      // it has to give its groups away
	nodeInMaintenance  // nothing there is started, stopped or fenced
	nodePublicDown     // its cable to the clients does not work
	nodePrivateDown    // its other cable does not
	nodePartitioned    // it does not reach the next node
	nodeUnfenceable    // its fence device proves nothing
	nodeCannotFence    // it reaches no fence device
	nodeFalselyOff     // its fence device calls it off while it runs
	witnessUnavailable // the third vote of two nodes is not to be had
	nodeStopFails      // a service there cannot be stopped, so it may be fenced
	nodeClockWrong     // the times that it records are wrong

	// allNodes makes all that hold of each node.
	allNodes
	// needsRemedy says that nobody ends it: it lasts until a remedy does.
	needsRemedy
)

// disruptive is the harm that excuses outages of every group on a node.
const disruptive = nodeUnreachable | nodeLeaves | nodePublicDown

// family is the kinds that public reports are counted for together.
type family struct {
	name  string
	kinds []eventKind
}

var families = []family{
	{"service", serviceKinds}, {"hand", manualKinds}, {"package", packageKinds}, {"edit", editKinds}, {"order", commandKinds},
	{"disk", diskKinds}, {"clock", clockKinds}, {"network", networkKinds}, {"names", nameKinds}, {"fence", fenceKinds},
	{"power", powerKinds}, {"daemon", daemonKinds}, {"upgrade", upgradeKinds},
}

// eventKind is one thing that happens in ordinary life.
type eventKind struct {
	name   string
	impact impact
	// target is the role that it has to hit, and only the group; "" for any.
	target, onlyGroup string
	// maxDuration is its longest time; 0 for what is over when it is done.
	maxDuration time.Duration
	// uses names what of a node it changes. An event that finds that in use is left out.
	uses string
	// followUps lists kinds that bring to light what this one only prepares.
	followUps []string
	// inject does it, and undoes it after its time. An error says that it did not come about.
	inject func(t *eventTask) error
}

func findKind(name string) *eventKind {
	for _, kinds := range [][]eventKind{pairKinds, databaseKinds, scenarioOnlyKinds} {
		if i := slices.IndexFunc(kinds, func(k eventKind) bool { return k.name == name }); i >= 0 {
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

// eventTask is an event that is being played.
type eventTask struct {
	*labCluster
	event
	ctx       context.Context
	node      string
	groupSpec *groupSpec
	// undoErr is why something was not put back.
	undoErr error
}

// waitDuration lets the time of the event pass.
func (t *eventTask) waitDuration() { sleep(t.ctx, t.duration) }

// pickVariant is one of the variants.
func pickVariant[T any](t *eventTask, variants ...T) T { return variants[t.variant%len(variants)] }

// expand puts the node and the group of the event into a command line.
func (t *eventTask) expand(line string) string {
	return strings.NewReplacer("NODE", t.node, "GROUP", t.group, "LASTS", t.duration.String(), "ADDRESS", t.groupSpec.address).Replace(line)
}

// runShell runs a command line on the node of the event.
func (t *eventTask) runShell(line string) error {
	return t.labCluster.runShell(t.ctx, t.node, t.expand(line))
}

// runPicket gives a command to picket, on whichever node answers.
func (t *eventTask) runPicket(line string) error {
	return t.labCluster.runPicket(t.ctx, t.variant, t.expand(line))
}

// retryUntilDone repeats something until it succeeds, or the week is over: what a person has changed, he puts back.
func (t *eventTask) retryUntilDone(do func() error) {
	err := do()
	for err != nil && sleep(t.ctx, 500*time.Millisecond) {
		if last := do(); t.ctx.Err() == nil {
			err = last
		}
	}
	t.undoErr = cmp.Or(t.undoErr, err)
}

// onAllNodes plays for all nodes side by side, and fails if it came about on none.
func onAllNodes(inject func(*eventTask) error) func(*eventTask) error {
	return func(t *eventTask) error {
		results := make(chan error)
		for i, n := range t.Nodes {
			nodeTask := *t
			nodeTask.node, nodeTask.variant = n, t.variant+i
			go func() { results <- inject(&nodeTask) }()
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

// shellAction is a kind that is a command line, and another after its time. A reboot undoes it as well.
func shellAction(do, undo string) func(*eventTask) error {
	return func(t *eventTask) error {
		err := t.runShell(do)
		if undo != "" {
			t.waitDuration()
			_ = t.runShell(undo) // the machine may be off, or another boot
		}
		return err
	}
}

// picketAction is a kind that is a command of picket, and another after its time.
func picketAction(do, undo string) func(*eventTask) error {
	return func(t *eventTask) error {
		err := t.runPicket(do)
		if err == nil {
			t.waitDuration()
		}
		if undo != "" && !isRefusal(err) { // what had no answer may have happened
			t.retryUntilDone(func() error { return ignoreRefusal(t.runPicket(undo)) })
		}
		return err
	}
}

// knobAction is a kind that is a file which scripts and services look for.
func knobAction(name string) func(*eventTask) error {
	return func(t *eventTask) error { return t.overrideFile("knobs/"+t.expand(name), "", 0o644) }
}

// overrideFile puts a file below /etc/picket of the node for the time of the event, then what was there before. Mode 0 takes it
// away.
func (t *eventTask) overrideFile(path, text string, mode uint32) error {
	restore, err := t.replaceFile(t.node, path, text, mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	t.waitDuration()
	return restore()
}
