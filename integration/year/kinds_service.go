package main

import (
	"errors"
	"strings"
	"time"
)

const (
	short = 6 * time.Second
	long  = 15 * time.Second
)

// What brings a fault of a start or of a stop to light.
var (
	starts = []string{"crash", "group-restart", "move", "move-here", "reset"}
	stops  = []string{"group-restart", "move", "standby", "picket-restart", "reboot"}
)

// signalService sends a signal to the service. No judge holds its death against picket.
func signalService(signal string) func(*turn) error {
	return func(t *turn) error { return t.sh("kill -" + signal + " $(cat /run/GROUP.pid)") }
}

var serviceKinds = []kind{
	{name: "crash", harm: interrupts, where: owner, play: signalService("KILL")},
	{name: "exit", harm: interrupts, where: owner, play: signalService("TERM")},
	{name: "crashes-often", harm: interrupts | unfit, where: owner, lasts: long, play: knob("GROUP.crashes")},
	{name: "freeze", harm: interrupts | delays, where: owner, only: "web", play: signalService("STOP")},
	{name: "slow-start", harm: delays | everywhere, lasts: long, then: starts, play: each(knob("GROUP.slow-start"))},
	{name: "slow-stop", harm: delays | everywhere, lasts: long, then: stops, play: each(knob("GROUP.slow-stop"))},
	{name: "deaf-to-stop", harm: delays, where: owner, lasts: long, then: stops, play: knob("GROUP.deaf")},
	{name: "start-fails", harm: unfit, lasts: long, then: starts, play: knob("GROUP.start-fails")},
	{name: "start-fails-everywhere", harm: unfit | everywhere, lasts: long, then: starts, play: each(knob("GROUP.start-fails"))},
	{name: "start-hangs", harm: unfit | delays, lasts: long, then: starts, play: knob("GROUP.start-hangs")},
	{name: "stop-fails", harm: delays, where: owner, lasts: long, then: stops, play: knob("GROUP.stop-fails")},
	{name: "stop-hangs", harm: delays, where: owner, lasts: long, then: stops, play: knob("GROUP.stop-hangs")},
	{name: "stop-does-nothing", harm: delays, where: owner, lasts: long, then: stops, play: knob("GROUP.stop-idle")},
	{name: "status-slow", harm: delays | everywhere, lasts: long, then: stops, play: each(knob("GROUP.status-slow"))},
	{name: "status-loud", where: owner, lasts: short, play: knob("GROUP.status-loud")},
	{name: "status-hangs-once", harm: delays, where: owner, lasts: short, play: knob("GROUP.status-hangs-once")},
	{name: "status-unsure-once", where: owner, only: "web", lasts: short, play: knob("GROUP.status-unsure-once")},
	{name: "status-hangs", harm: interrupts | unfit | delays | unseen, where: owner, lasts: long, play: knob("GROUP.status-hangs")},
	{name: "pid-file-lost", harm: interrupts | delays | unseen, where: owner, play: shell("rm /run/GROUP.pid", "")},
	{name: "pid-file-stale", where: spare, lasts: long, then: []string{"move-here"}, play: shell("set -C; echo 99999 >/run/GROUP.pid", ":")},
}

// hand is a kind in which a person or his tools run the group's script.
func hand(actions ...string) func(*turn) error {
	return func(t *turn) error { return t.sh(t.g.byHand(actions...)) }
}

// restartByHand waits for the end between stop and start, which not every stop does.
func restartByHand(t *turn) error {
	return t.sh("p=$(cat /run/GROUP.pid) && " + t.g.byHand("stop") + "; while [ -e /proc/$p ]; do sleep 0.1; done; " + t.g.byHand("start"))
}

var handKinds = []kind{
	{name: "restart-by-hand", harm: interrupts, where: owner, play: restartByHand},
	{name: "stop-by-hand", harm: interrupts, where: owner, play: hand("stop")},
	{name: "start-where-it-runs", where: owner, play: hand("start")},
	{name: "start-elsewhere", where: spare, then: []string{"move-here", "reset"}, lasts: short, play: hand("start")},
	{name: "automation-starts-all", harm: everywhere, play: each(hand("start"))},
	{name: "enabled-at-boot", lasts: long, then: []string{"reboot", "reset"}, play: func(t *turn) error {
		return t.file("knobs/"+t.group+".at-boot", t.g.byHand("start"), 0o644)
	}},
	{name: "address-removed", harm: interrupts, where: owner, play: shell("ip address del ADDRESS/24 dev eth0", "")},
	{name: "address-by-hand", harm: interrupts | suspends | twice, where: spare, lasts: short, uses: "address",
		play: shell("ip address add ADDRESS/24 dev eth0", "ip address del ADDRESS/24 dev eth0")},
	{name: "network-restart", harm: noPublic, uses: "eth0", play: func(t *turn) error {
		own := "192.168.60.1" + strings.TrimPrefix(t.node, "node") + "/24"
		return t.sh("ip link set eth0 down; ip -4 address flush dev eth0; sleep " + pick(t, "0.1", "1", "3") +
			"; ip address add " + own + " dev eth0; ip link set eth0 up")
	}},
	{name: "run-cleaned", play: shell("find /run/picket -type f -delete", "")},
}

// script is a kind in which the group's script is another for a while.
func script(change func(text string) string, mode uint32) func(*turn) error {
	return func(t *turn) error { return t.file(t.g.script, change(t.g.source()), mode) }
}

func unchanged(text string) string { return text }

// program is a kind in which the program of the service has other rights for a while, or is gone.
func program(mode uint32) func(*turn) error {
	return func(t *turn) error {
		path, text := t.g.program()
		return t.file(path, text, mode)
	}
}

var packageKinds = []kind{
	{name: "package-update", harm: interrupts | unfit, where: owner, lasts: 3 * time.Second, uses: "program", play: func(t *turn) error {
		return errors.Join(hand("stop")(t), program(0)(t), hand("start")(t))
	}},
	{name: "program-missing", harm: unfit, lasts: long, uses: "program", then: starts, play: program(0)},
	{name: "program-rights", harm: unfit | everywhere, lasts: long, uses: "program", then: starts, play: each(program(0o644))},
	{name: "script-missing", harm: unfit | unseen | delays, lasts: long, uses: "script", then: stops, play: script(unchanged, 0)},
	{name: "script-rights", harm: unfit | unseen | delays, lasts: long, uses: "script", then: stops, play: script(unchanged, 0o644)},
	{name: "script-open-to-all", harm: unfit | unseen | delays, lasts: long, uses: "script", then: stops, play: script(unchanged, 0o777)},
	{name: "script-syntax-error", harm: unfit | unseen | delays | everywhere, lasts: long, uses: "script", then: stops,
		play: each(script(func(s string) string { return strings.Replace(s, "case $1 in", "case $1 ni", 1) }, 0o755))},
	{name: "script-from-windows", harm: unfit | unseen | delays, lasts: long, uses: "script", then: stops,
		play: script(func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }, 0o755)},
	{name: "script-replaced", lasts: short, uses: "script", play: script(func(s string) string { return s + "# version 2\n" }, 0o755)},
}
