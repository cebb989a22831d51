package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// silences are what makes a fence device needed.
var silences = []string{"isolated", "picket-hangs", "picket-fails", "power-button"}

// fill is a kind in which a file system has that much room left.
func fill(dir string, room int) func(*turn) error {
	return shell(fmt.Sprintf("fallocate -l $(($(df --output=avail -B1 %[1]s | tail -1) - %[2]d)) %[1]s/filler; "+
		"[ %[2]d = 0 ] && cat /dev/zero >>%[1]s/filler; :", dir, room), "rm -f "+dir+"/filler")
}

// fillDisk fills the disk of the log, which a reboot does not empty.
func fillDisk(room int) func(*turn) error {
	return func(t *turn) error {
		restore, err := t.replace(t.node, "knobs/disk-full", "", 0o644)
		if err != nil {
			return err
		}
		err = errors.Join(fill("/var/lib/picket", room)(t), restore())
		_ = t.sh("rm -f /var/lib/picket/filler") // it may have booted a moment ago
		return err
	}
}

// toDaemon is shell with the PID of the node's daemon.
func toDaemon(do, undo string) func(*turn) error {
	return func(t *turn) error {
		n, err := t.Lab.Node(t.ctx, t.node)
		if err != nil || n.DaemonPID == 0 {
			return errors.Join(err, errors.New("no daemon runs"))
		}
		pid := strings.NewReplacer("PID", strconv.Itoa(n.DaemonPID))
		return shell(pid.Replace(do), pid.Replace(undo))(t)
	}
}

// reinstalled is a machine that has lost picket's files, and joins anew as docs/how-to/nodes.md says.
func reinstalled(t *turn) error {
	if err := t.sh("find /var/lib/picket -mindepth 1 -delete; rm /etc/picket/node.yaml"); err != nil {
		return err
	}
	t.insist(func() error { t.n++; return t.join(t.ctx, t.n, t.node) })
	return nil
}

var diskKinds = []kind{
	{name: "disk-full", harm: leaves, lasts: long, uses: "disk", play: fillDisk(0)},
	{name: "disk-almost-full", harm: closed, lasts: long, uses: "disk", play: fillDisk(6 << 20)},
	{name: "run-full", harm: closed | delays, lasts: long, uses: "run", then: stops, play: fill("/run", 0)},
	{name: "tmp-full", lasts: long, uses: "tmp", then: stops, play: fill("/tmp", 0)},
	{name: "log-blocked", lasts: long, uses: "log", then: stops, play: shell(
		"kill -STOP $(cat /run/journal.pid) && { yes '' | timeout 0.2 cat >/run/journal; :; }", "kill -CONT $(cat /run/journal.pid)")},
	{name: "log-reader-ends", uses: "daemon", lasts: 3 * time.Second, then: []string{"move"}, play: shell("kill $(cat /run/journal.pid)", "sleep 1")},
	{name: "log-rotated", uses: "daemon", play: toDaemon("for f in /var/lib/picket/events*; do : >$f; done; kill -HUP PID; sleep 1", "")},
	{name: "disk-replaced", harm: leaves, uses: "daemon disk", play: meanwhile(reinstalled)},
	{name: "state-file-deleted", play: func(t *turn) error {
		return t.sh("rm /var/lib/picket/" + pick(t, "peers.json", "timing.json", "seen.json"))
	}},
}

// shift is a kind in which the clock is off by one of these for a while.
func shift(by ...string) func(*turn) error {
	return func(t *turn) error { return t.file("knobs/clock", pick(t, by...), 0o644) }
}

var clockKinds = []kind{
	{name: "clock-ahead", harm: wrongClock, lasts: long, uses: "clock", then: stops, play: shift("90s", "1h", "87600h")},
	{name: "clock-back", harm: wrongClock, lasts: long, uses: "clock", then: starts, play: shift("-90s", "-1h", "-8760h")},
	{name: "clock-battery-dead", harm: wrongClock, lasts: long, uses: "clock", then: []string{"reset", "reboot"}, play: shift("-490000h")},
	{name: "clocks-all-wrong", harm: wrongClock | everywhere, lasts: long, uses: "clock", then: silences, play: each(shift("2h", "-2h", "720h"))},
}

// cutPower switches a machine off for the time of the event, with its BMC where the cord is pulled.
func cutPower(cord bool) func(*turn) error {
	return func(t *turn) error {
		off := func() error { return t.Lab.Power(t.ctx, t.node, false) }
		if cord {
			off = func() error { return t.Lab.Unplug(t.ctx, t.node) }
		}
		err := off()
		t.wait()
		return errors.Join(err, t.Lab.Plug(t.ctx, t.node))
	}
}

// inTurns gives each node another part of the event's time.
func inTurns(play func(*turn) error) func(*turn) error {
	return each(func(t *turn) error {
		t.lasts = t.lasts * time.Duration(1+t.n%len(t.Nodes)) / time.Duration(len(t.Nodes))
		return play(t)
	})
}

// oneByOne plays on each node when the one before is done.
func oneByOne(play func(*turn) error) func(*turn) error {
	return func(t *turn) (err error) {
		t.lasts /= time.Duration(len(t.Nodes))
		for range t.Nodes {
			err, t.node = errors.Join(err, play(t)), next(t.Nodes, t.node)
			sleep(t.ctx, pick(t, 0, time.Second, 3*time.Second))
		}
		return err
	}
}

// stopPicket is systemctl stop, which takes the daemon's directory below /run away.
func stopPicket(t *turn) error {
	if err := t.Lab.StopDaemon(t.ctx, t.node); err != nil {
		return err
	}
	return t.sh("rm -rf /run/picket")
}

// meanwhile does something while picket is stopped.
func meanwhile(do func(*turn) error) func(*turn) error {
	return func(t *turn) error {
		err := stopPicket(t)
		if err == nil {
			err = do(t)
		}
		t.insist(func() error { return t.Lab.StartDaemon(t.ctx, t.node) })
		return err
	}
}

var (
	reboot  = meanwhile(cutPower(false))
	restart = meanwhile(func(t *turn) error { t.wait(); return nil })
)

var powerKinds = []kind{
	{name: "reboot", harm: leaves, lasts: short, uses: "daemon", play: reboot},
	{name: "reboot-one-by-one", harm: leaves | everywhere, lasts: short, uses: "daemon", play: oneByOne(reboot)},
	{name: "shutdown-of-all", harm: leaves | everywhere, lasts: long, uses: "daemon", play: inTurns(reboot)},
	{name: "reset", harm: lost, lasts: time.Second, uses: "daemon", play: cutPower(false)},
	{name: "power-button", harm: lost, lasts: long, uses: "daemon", play: cutPower(false)},
	{name: "left-off", harm: lost | lingers, uses: "daemon", play: func(t *turn) error { return t.Lab.Power(t.ctx, t.node, false) }},
	{name: "cord-pulled", harm: lost | unprovable, lasts: long, uses: "daemon", play: cutPower(true)},
	{name: "cord-pulled-and-said", harm: lost | unprovable, lasts: long, uses: "daemon", play: func(t *turn) error {
		err := t.Lab.Unplug(t.ctx, t.node)
		t.wait()
		_ = t.order("fence confirm NODE --confirm NODE --reason seen") // refused where it owned nothing
		sleep(t.ctx, short)
		return errors.Join(err, t.Lab.Plug(t.ctx, t.node))
	}},
	{name: "blackout", harm: lost | unprovable | everywhere, lasts: long, uses: "daemon", play: inTurns(cutPower(true))},
}

func pause(t *turn) error {
	err := t.Lab.Pause(t.ctx, t.node)
	t.wait()
	_ = t.Lab.Resume(t.ctx, t.node) // it may have been fenced
	return err
}

func kill(t *turn) error {
	err := t.Lab.Kill(t.ctx, t.node)
	sleep(t.ctx, time.Second) // until it is back
	return err
}

var daemonKinds = []kind{
	{name: "picket-killed", harm: blinks, uses: "daemon", play: kill},
	{name: "picket-killed-everywhere", harm: blinks | everywhere, uses: "daemon", play: each(kill)},
	{name: "picket-fails", harm: lost, lasts: long, uses: "daemon", play: func(t *turn) error {
		restore, err := t.replace(t.node, "knobs/picket-fails", "", 0o644)
		if err != nil {
			return err
		}
		err = t.Lab.Kill(t.ctx, t.node)
		t.wait()
		return errors.Join(err, restore())
	}},
	{name: "picket-stalls", lasts: 400 * time.Millisecond, uses: "daemon", play: pause},
	{name: "picket-hangs", harm: lost, lasts: long, uses: "daemon", play: pause},
	{name: "no-descriptors-left", harm: lost, lasts: short, uses: "daemon",
		play: toDaemon("prlimit --pid PID --nofile=16:", "prlimit --pid PID --nofile=$(ulimit -Hn):")},
	{name: "picket-reload", uses: "daemon", play: shell("picket reload", "")},
	{name: "picket-restart", harm: leaves, uses: "daemon", play: restart},
	{name: "picket-restart-everywhere", harm: leaves | everywhere, uses: "daemon", play: each(restart)},
	{name: "picket-stopped", harm: leaves, lasts: long, uses: "daemon", play: restart},
	{name: "picket-left-stopped", harm: leaves | lingers, uses: "daemon", play: stopPicket},
}
