package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// fenceTriggers are the kinds that make a node unreachable, so that a fence device is needed.
var fenceTriggers = []string{"isolated", "picket-hangs", "picket-fails", "power-button"}

// fillFileSystem returns an action that fills the file system at dir until freeBytes remain.
func fillFileSystem(dir string, freeBytes int) func(*eventTask) error {
	return shellAction(fmt.Sprintf("fallocate -l $(($(df --output=avail -B1 %[1]s | tail -1) - %[2]d)) %[1]s/filler; "+
		"[ %[2]d = 0 ] && cat /dev/zero >>%[1]s/filler; :", dir, freeBytes), "rm -f "+dir+"/filler")
}

// fillStateDisk returns an action that fills the disk that holds the Raft log. The disk stays full across a
// reboot.
func fillStateDisk(freeBytes int) func(*eventTask) error {
	return func(t *eventTask) error {
		restore, err := t.replaceFile(t.node, "knobs/disk-full", "", 0o644)
		if err != nil {
			return err
		}
		err = errors.Join(fillFileSystem("/var/lib/picket", freeBytes)(t), restore())
		_ = t.runShell("rm -f /var/lib/picket/filler") // The node may have booted just before the knob was removed.
		return err
	}
}

// daemonShellAction is like shellAction, but replaces PID with the process ID of the node's daemon.
func daemonShellAction(do, undo string) func(*eventTask) error {
	return func(t *eventTask) error {
		n, err := t.Lab.Node(t.ctx, t.node)
		if err != nil || n.DaemonPID == 0 {
			return errors.Join(err, errors.New("no daemon runs"))
		}
		pid := strings.NewReplacer("PID", strconv.Itoa(n.DaemonPID))
		return shellAction(pid.Replace(do), pid.Replace(undo))(t)
	}
}

// wipeAndRejoin deletes picket's files on a node and joins the node again, as docs/how-to/nodes.md describes.
func wipeAndRejoin(t *eventTask) error {
	if err := t.runShell("find /var/lib/picket -mindepth 1 -delete; rm /etc/picket/node.yaml"); err != nil {
		return err
	}
	t.retryUntilDone(func() error { t.variant++; return t.join(t.ctx, t.variant, t.node) })
	return nil
}

var diskKinds = []eventKind{
	{name: "disk-full", impact: nodeLeaves, maxDuration: longDuration, uses: "disk", inject: fillStateDisk(0)},
	{name: "disk-almost-full", impact: nodeEvacuated, maxDuration: longDuration, uses: "disk", inject: fillStateDisk(6 << 20)},
	{name: "run-full", impact: nodeEvacuated | groupSlow, maxDuration: longDuration, uses: "run", followUps: stopTriggers, inject: fillFileSystem("/run", 0)},
	{name: "tmp-full", maxDuration: longDuration, uses: "tmp", followUps: stopTriggers, inject: fillFileSystem("/tmp", 0)},
	{name: "log-blocked", maxDuration: longDuration, uses: "log", followUps: stopTriggers, inject: shellAction(
		"kill -STOP $(cat /run/journal.pid) && { yes '' | timeout 0.2 cat >/run/journal; :; }", "kill -CONT $(cat /run/journal.pid)")},
	{name: "log-reader-ends", uses: "daemon", maxDuration: 3 * time.Second, followUps: []string{"move"}, inject: shellAction("kill $(cat /run/journal.pid)", "sleep 1")},
	{name: "log-rotated", uses: "daemon", inject: daemonShellAction("for f in /var/lib/picket/events*; do : >$f; done; kill -HUP PID; sleep 1", "")},
	{name: "disk-replaced", impact: nodeLeaves, uses: "daemon disk", inject: whileDaemonStopped(wipeAndRejoin)},
	{name: "state-file-deleted", inject: func(t *eventTask) error {
		return t.runShell("rm /var/lib/picket/" + pickVariant(t, "peers.json", "timing.json", "seen.json"))
	}},
}

// shiftClock returns an action that shifts the node's clock by one of the offsets for the duration of the
// event.
func shiftClock(offsets ...string) func(*eventTask) error {
	return func(t *eventTask) error { return t.overrideFile("knobs/clock", pickVariant(t, offsets...), 0o644) }
}

var clockKinds = []eventKind{
	{name: "clock-ahead", impact: nodeClockWrong, maxDuration: longDuration, uses: "clock", followUps: stopTriggers, inject: shiftClock("90s", "1h", "87600h")},
	{name: "clock-back", impact: nodeClockWrong, maxDuration: longDuration, uses: "clock", followUps: startTriggers, inject: shiftClock("-90s", "-1h", "-8760h")},
	{name: "clock-battery-dead", impact: nodeClockWrong, maxDuration: longDuration, uses: "clock", followUps: []string{"reset", "reboot"}, inject: shiftClock("-490000h")},
	{name: "clocks-all-wrong", impact: nodeClockWrong | allNodes, maxDuration: longDuration, uses: "clock", followUps: fenceTriggers, inject: onAllNodes(shiftClock("2h", "-2h", "720h"))},
}

// cutPower returns an action that powers a machine off for the duration of the event. If unplug is true, its
// BMC loses power too.
func cutPower(unplug bool) func(*eventTask) error {
	return func(t *eventTask) error {
		off := func() error { return t.Lab.SetPower(t.ctx, t.node, false) }
		if unplug {
			off = func() error { return t.Lab.UnplugPower(t.ctx, t.node) }
		}
		err := off()
		t.sleepForEventDuration()
		return errors.Join(err, t.Lab.PlugPower(t.ctx, t.node))
	}
}

// onAllNodesStaggered is like onAllNodes, but gives each node a different fraction of the event's duration.
func onAllNodesStaggered(inject func(*eventTask) error) func(*eventTask) error {
	return onAllNodes(func(t *eventTask) error {
		t.duration = t.duration * time.Duration(1+t.variant%len(t.Nodes)) / time.Duration(len(t.Nodes))
		return inject(t)
	})
}

// onEachNodeInTurn returns an action that runs inject on each node in sequence.
func onEachNodeInTurn(inject func(*eventTask) error) func(*eventTask) error {
	return func(t *eventTask) (err error) {
		t.duration /= time.Duration(len(t.Nodes))
		for range t.Nodes {
			err, t.node = errors.Join(err, inject(t)), nextNode(t.Nodes, t.node)
			bounded.Sleep(t.ctx, pickVariant(t, 0, time.Second, 3*time.Second))
		}
		return err
	}
}

// stopPicket imitates systemctl stop, which also removes the daemon's directory below /run.
func stopPicket(t *eventTask) error {
	if err := t.Lab.StopDaemon(t.ctx, t.node); err != nil {
		return err
	}
	return t.runShell("rm -rf /run/picket")
}

// whileDaemonStopped returns an action that stops picket, runs do and starts picket again.
func whileDaemonStopped(do func(*eventTask) error) func(*eventTask) error {
	return func(t *eventTask) error {
		err := stopPicket(t)
		if err == nil {
			err = do(t)
		}
		t.retryUntilDone(func() error { return t.Lab.StartDaemon(t.ctx, t.node) })
		return err
	}
}

var (
	reboot        = whileDaemonStopped(cutPower(false))
	restartDaemon = whileDaemonStopped(func(t *eventTask) error { t.sleepForEventDuration(); return nil })
)

var powerKinds = []eventKind{
	{name: "reboot", impact: nodeLeaves, maxDuration: shortDuration, uses: "daemon", inject: reboot},
	{name: "reboot-one-by-one", impact: nodeLeaves | allNodes, maxDuration: shortDuration, uses: "daemon", inject: onEachNodeInTurn(reboot)},
	{name: "shutdown-of-all", impact: nodeLeaves | allNodes, maxDuration: longDuration, uses: "daemon", inject: onAllNodesStaggered(reboot)},
	{name: "reset", impact: nodeUnreachable, maxDuration: time.Second, uses: "daemon", inject: cutPower(false)},
	{name: "power-button", impact: nodeUnreachable, maxDuration: longDuration, uses: "daemon", inject: cutPower(false)},
	{name: "left-off", impact: nodeUnreachable | needsRemedy, uses: "daemon", inject: func(t *eventTask) error { return t.Lab.SetPower(t.ctx, t.node, false) }},
	{name: "cord-pulled", impact: nodeUnreachable | nodeUnfenceable, maxDuration: longDuration, uses: "daemon", inject: cutPower(true)},
	{name: "cord-pulled-and-said", impact: nodeUnreachable | nodeUnfenceable, maxDuration: longDuration, uses: "daemon", inject: func(t *eventTask) error {
		err := t.Lab.UnplugPower(t.ctx, t.node)
		t.sleepForEventDuration()
		_ = t.runPicket("fence confirm NODE --confirm NODE --reason seen") // The command is refused if the node had no groups.
		bounded.Sleep(t.ctx, shortDuration)
		return errors.Join(err, t.Lab.PlugPower(t.ctx, t.node))
	}},
	{name: "blackout", impact: nodeUnreachable | nodeUnfenceable | allNodes, maxDuration: longDuration, uses: "daemon", inject: onAllNodesStaggered(cutPower(true))},
}

func pauseDaemon(t *eventTask) error {
	err := t.Lab.PauseDaemon(t.ctx, t.node)
	t.sleepForEventDuration()
	_ = t.Lab.ResumeDaemon(t.ctx, t.node) // The node may have been fenced.
	return err
}

func killDaemon(t *eventTask) error {
	err := t.Lab.Kill(t.ctx, t.node)
	bounded.Sleep(t.ctx, time.Second) // Wait for the daemon to restart.
	return err
}

var daemonKinds = []eventKind{
	{name: "picket-killed", impact: nodeDaemonRestarts, uses: "daemon", inject: killDaemon},
	{name: "picket-killed-everywhere", impact: nodeDaemonRestarts | allNodes, uses: "daemon", inject: onAllNodes(killDaemon)},
	{name: "picket-fails", impact: nodeUnreachable, maxDuration: longDuration, uses: "daemon", inject: func(t *eventTask) error {
		restore, err := t.replaceFile(t.node, "knobs/picket-fails", "", 0o644)
		if err != nil {
			return err
		}
		err = t.Lab.Kill(t.ctx, t.node)
		t.sleepForEventDuration()
		return errors.Join(err, restore())
	}},
	{name: "picket-stalls", maxDuration: 400 * time.Millisecond, uses: "daemon", inject: pauseDaemon},
	{name: "picket-hangs", impact: nodeUnreachable, maxDuration: longDuration, uses: "daemon", inject: pauseDaemon},
	{name: "no-descriptors-left", impact: nodeUnreachable, maxDuration: shortDuration, uses: "daemon",
		inject: daemonShellAction("prlimit --pid PID --nofile=16:", "prlimit --pid PID --nofile=$(ulimit -Hn):")},
	{name: "picket-reload", impact: nodeReloads, uses: "daemon", inject: shellAction("picket reload", "")},
	{name: "picket-restart", impact: nodeLeaves, uses: "daemon", inject: restartDaemon},
	{name: "picket-restart-everywhere", impact: nodeLeaves | allNodes, uses: "daemon", inject: onAllNodes(restartDaemon)},
	{name: "picket-stopped", impact: nodeLeaves, maxDuration: longDuration, uses: "daemon", inject: restartDaemon},
	{name: "picket-left-stopped", impact: nodeLeaves | needsRemedy, uses: "daemon", inject: stopPicket},
}
