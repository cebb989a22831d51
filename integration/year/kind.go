package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// An impact is a set of the effects that a fault may have while it lasts. The checkers excuse these effects and
// no others.
type impact uint32

const (
	// Effects on the event's group.

	groupInterrupted    impact = 1 << iota // the service may be stopped, but must come back
	groupSuspended                         // the group need not be served at all
	groupCannotStart                       // the group cannot start on the node
	groupSlow                              // starts and stops may use up their timeouts
	groupUnmanaged                         // the group is neither restarted nor failed over
	groupUnmonitored                       // the health check cannot determine the state
	groupDuplicateVIP                      // the virtual IP was added manually on another node
	groupCommitsStalled                    // commits may wait for a standby

	// Effects on the event's node.

	nodeUnreachable    // the node is unreachable and may be fenced
	nodeLeaves         // the node releases its groups and stops voting
	nodeDaemonRestarts // the daemon restarts, which may cost leases if another node is missing
	nodeReloads        // the daemon sends no heartbeats while it replaces its program, which excuses no outage
	nodeEvacuated      // the node must hand over its groups
	nodeInMaintenance  // nothing on the node is started, stopped or fenced
	nodePublicDown     // the link to the clients is down
	nodePrivateDown    // the private link is down
	nodePartitioned    // the node cannot reach the next node
	nodeUnfenceable    // the node's fence device cannot confirm a power-off
	nodeCannotFence    // the node cannot reach any fence device
	nodeFalselyOff     // the node's fence device reports "off" while it runs
	witnessUnavailable // the witness vote of a two-node cluster is unavailable
	nodeStopFails      // a service cannot be stopped, so the node may be fenced
	nodeClockWrong     // the node records wrong times

	// allNodes extends the other effects to every node.
	allNodes
	// needsRemedy marks a fault that is not undone automatically. It lasts until the administrator applies a
	// remedy.
	needsRemedy
)

// disruptive is the set of impacts that excuse outages of every group on a node.
const disruptive = nodeUnreachable | nodeLeaves | nodePublicDown

// A family is a set of event kinds whose public bug reports are counted together.
type family struct {
	name  string
	kinds []eventKind
}

var families = []family{
	{"service", serviceKinds}, {"hand", manualKinds}, {"package", packageKinds}, {"edit", editKinds}, {"order", commandKinds},
	{"disk", diskKinds}, {"clock", clockKinds}, {"network", networkKinds}, {"names", nameKinds}, {"fence", fenceKinds},
	{"power", powerKinds}, {"daemon", daemonKinds}, {"upgrade", upgradeKinds},
}

// An eventKind is one type of fault or administrative action that occurs in normal operation.
type eventKind struct {
	name   string
	impact impact
	// target is the node role and onlyGroup is the group that a generated event must affect. An empty value
	// allows any.
	target, onlyGroup string
	// maxDuration is the longest duration of a generated event. It is 0 for an action that has no duration of
	// its own.
	maxDuration time.Duration
	// uses lists the parts of a node that the event changes, separated by spaces. The event is skipped if
	// another one is using any of them.
	uses string
	// followUps names the kinds that expose a fault which would otherwise remain latent.
	followUps []string
	// inject causes the fault, and undoes it after the event's duration. An error means that the fault did not
	// occur.
	inject func(t *eventTask) error
}

// findKind returns the kind with the given name, or nil.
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

// An eventTask is the context in which one event is injected.
type eventTask struct {
	*labCluster
	event
	ctx       context.Context
	node      string
	groupSpec *groupSpec
	// undoErr is the reason why a change could not be undone.
	undoErr error
}

// sleepForEventDuration sleeps for the duration of the event.
func (t *eventTask) sleepForEventDuration() { bounded.Sleep(t.ctx, t.duration) }

// pickVariant returns the element of variants that the event selects.
func pickVariant[T any](t *eventTask, variants ...T) T { return variants[t.variant%len(variants)] }

// expandPlaceholders replaces NODE, GROUP, LASTS and ADDRESS in a command line with the event's values.
func (t *eventTask) expandPlaceholders(line string) string {
	return strings.NewReplacer("NODE", t.node, "GROUP", t.group, "LASTS", t.duration.String(), "ADDRESS", t.groupSpec.address).Replace(line)
}

// runShell expands a shell command line and runs it on the event's node.
func (t *eventTask) runShell(line string) error {
	return t.labCluster.runShell(t.ctx, t.node, t.expandPlaceholders(line))
}

// runPicket expands a picket command and runs it on a node whose daemon is running.
func (t *eventTask) runPicket(line string) error {
	return t.labCluster.runPicket(t.ctx, t.variant, t.expandPlaceholders(line))
}

// retryUntilDone repeats do until it succeeds or the week ends, as an administrator would keep trying to revert
// a change. It records a final failure in t.undoErr.
func (t *eventTask) retryUntilDone(do func() error) {
	err := do()
	for err != nil && bounded.Sleep(t.ctx, 500*time.Millisecond) {
		if last := do(); t.ctx.Err() == nil {
			err = last
		}
	}
	t.undoErr = cmp.Or(t.undoErr, err)
}

// onAllNodes returns an action that runs inject on all nodes concurrently. The action fails only if inject
// fails on every node.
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

// shellAction returns an action that runs the command line do and then, after the event's duration, the command
// line undo, if any. The change must be one that a reboot also undoes.
func shellAction(do, undo string) func(*eventTask) error {
	return func(t *eventTask) error {
		err := t.runShell(do)
		if undo != "" {
			t.sleepForEventDuration()
			_ = t.runShell(undo) // The machine may be off or may have rebooted.
		}
		return err
	}
}

// picketAction returns an action that runs the picket command do and then, after the event's duration, the
// picket command undo, if any.
func picketAction(do, undo string) func(*eventTask) error {
	return func(t *eventTask) error {
		err := t.runPicket(do)
		if err == nil {
			t.sleepForEventDuration()
		}
		if undo != "" && !isRefusal(err) { // A command that got no response may still have taken effect.
			t.retryUntilDone(func() error { return ignoreRefusal(t.runPicket(undo)) })
		}
		return err
	}
}

// knobAction returns an action that creates a knob for the duration of the event. A knob is a file whose
// presence makes a script or service misbehave.
func knobAction(name string) func(*eventTask) error {
	return func(t *eventTask) error { return t.overrideFile("knobs/"+t.expandPlaceholders(name), "", 0o644) }
}

// overrideFile replaces a file below /etc/picket on the event's node for the duration of the event, and then
// restores it. A mode of 0 removes the file instead.
func (t *eventTask) overrideFile(path, text string, mode uint32) error {
	restore, err := t.replaceFile(t.node, path, text, mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	t.sleepForEventDuration()
	return restore()
}

// scenarioOnlyKinds occur only in written scenarios, because the excuses do not cover their combinations with
// other kinds.
var scenarioOnlyKinds = []eventKind{
	// The script fails to stop the service, and reports that it is running whatever happens to its process.
	{name: "script-stuck", impact: groupCannotStart | groupSlow | nodeStopFails, maxDuration: longDuration, inject: knobAction("GROUP.stuck")},
	{name: "renumbered", impact: nodeLeaves | allNodes, uses: "daemon eth0 eth1", inject: changeNodeAddresses},
}

// changeNodeAddresses stops all daemons, gives every node but the first new addresses, corrects node.yaml and starts the daemons again.
// A reboot would restore the old addresses.
func changeNodeAddresses(t *eventTask) error {
	err := onAllNodes(stopPicket)(t)
	for i, node := range t.Nodes[1:] {
		for nic, prefix := range map[string]string{publicLink: "192.168.60.", privateLink: "10.10.10."} {
			err = errors.Join(err, t.labCluster.runShell(t.ctx, node, fmt.Sprintf(
				"ip -4 address flush dev %[1]s && ip address add %[2]s7%[3]d/24 dev %[1]s && sed -i 's/%[2]s1%[3]d/%[2]s7%[3]d/' /etc/picket/node.yaml",
				nic, prefix, i+2)))
		}
	}
	for _, node := range t.Nodes {
		err = errors.Join(err, t.Lab.StartDaemon(t.ctx, node))
	}
	return err
}
