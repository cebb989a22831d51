package main

import (
	"errors"
	"strings"
	"time"
)

const (
	shortDuration = 6 * time.Second
	longDuration  = 15 * time.Second
)

// The kinds that cause a start or a stop, and thereby expose a fault in that action.
var (
	startTriggers = []string{"crash", "group-restart", "move", "move-here", "reset"}
	stopTriggers  = []string{"group-restart", "move", "standby", "picket-restart", "reboot"}
)

// signalService returns an action that sends a signal to the service. The checkers do not blame picket for the
// resulting exit.
func signalService(signal string) func(*eventTask) error {
	return func(t *eventTask) error { return t.runShell("kill -" + signal + " $(cat /run/GROUP.pid)") }
}

// losePIDFile removes the PID file, unless the service was started manually. picket may not have seen such a process yet, and nothing
// else identifies it (see "Scripts and agents" in docs/safety.md).
func losePIDFile(t *eventTask) error {
	return t.runShell(`if grep -qsz ^BY_HAND= "/proc/$(cat /run/GROUP.pid)/environ"; then echo "it was started manually" >&2; exit 1; fi; rm /run/GROUP.pid`)
}

var serviceKinds = []eventKind{
	{name: "crash", impact: groupInterrupted, target: roleOwner, inject: signalService("KILL")},
	{name: "exit", impact: groupInterrupted, target: roleOwner, inject: signalService("TERM")},
	{name: "crashes-often", impact: groupInterrupted | groupCannotStart, target: roleOwner, maxDuration: longDuration, inject: knobAction("GROUP.crashes")},
	{name: "freeze", impact: groupInterrupted | groupSlow, target: roleOwner, onlyGroup: "web", inject: signalService("STOP")},
	{name: "slow-start", impact: groupSlow | allNodes, maxDuration: longDuration, followUps: startTriggers, inject: onAllNodes(knobAction("GROUP.slow-start"))},
	{name: "slow-stop", impact: groupSlow | allNodes, maxDuration: longDuration, followUps: stopTriggers, inject: onAllNodes(knobAction("GROUP.slow-stop"))},
	{name: "deaf-to-stop", impact: groupSlow, target: roleOwner, maxDuration: longDuration, followUps: stopTriggers, inject: knobAction("GROUP.deaf")},
	{name: "start-fails", impact: groupCannotStart, maxDuration: longDuration, followUps: startTriggers, inject: knobAction("GROUP.start-fails")},
	{name: "start-fails-everywhere", impact: groupCannotStart | allNodes, maxDuration: longDuration, followUps: startTriggers, inject: onAllNodes(knobAction("GROUP.start-fails"))},
	{name: "start-hangs", impact: groupCannotStart | groupSlow, maxDuration: longDuration, followUps: startTriggers, inject: knobAction("GROUP.start-hangs")},
	{name: "stop-fails", impact: groupSlow, target: roleOwner, maxDuration: longDuration, followUps: stopTriggers, inject: knobAction("GROUP.stop-fails")},
	{name: "stop-hangs", impact: groupSlow, target: roleOwner, maxDuration: longDuration, followUps: stopTriggers, inject: knobAction("GROUP.stop-hangs")},
	{name: "stop-does-nothing", impact: groupSlow, target: roleOwner, maxDuration: longDuration, followUps: stopTriggers, inject: knobAction("GROUP.stop-idle")},
	{name: "status-slow", impact: groupSlow | allNodes, maxDuration: longDuration, followUps: stopTriggers, inject: onAllNodes(knobAction("GROUP.status-slow"))},
	{name: "status-loud", target: roleOwner, maxDuration: shortDuration, inject: knobAction("GROUP.status-loud")},
	{name: "status-hangs-once", impact: groupSlow, target: roleOwner, maxDuration: shortDuration, inject: knobAction("GROUP.status-hangs-once")},
	{name: "status-unsure-once", target: roleOwner, onlyGroup: "web", maxDuration: shortDuration, inject: knobAction("GROUP.status-unsure-once")},
	{name: "status-hangs", impact: groupInterrupted | groupCannotStart | groupSlow | groupUnmonitored, target: roleOwner, maxDuration: longDuration, inject: knobAction("GROUP.status-hangs")},
	{name: "pid-file-lost", impact: groupInterrupted | groupSlow | groupUnmonitored, target: roleOwner, inject: losePIDFile},
	{name: "pid-file-stale", target: roleSpare, maxDuration: longDuration, followUps: []string{"move-here"}, inject: shellAction("set -C; echo 99999 >/run/GROUP.pid", ":")},
}

// manualScriptAction returns an action that runs the group's script directly, as an administrator or an automation
// tool might.
func manualScriptAction(actions ...string) func(*eventTask) error {
	return func(t *eventTask) error { return t.runShell(t.groupSpec.manualCommand(actions...)) }
}

// restartServiceManually stops and starts the service with its script. It waits in between for the process to exit,
// because not every stop action does.
func restartServiceManually(t *eventTask) error {
	return t.runShell("p=$(cat /run/GROUP.pid) && " + t.groupSpec.manualCommand("stop") + "; while [ -e /proc/$p ]; do sleep 0.1; done; " + t.groupSpec.manualCommand("start"))
}

var manualKinds = []eventKind{
	{name: "restart-by-hand", impact: groupInterrupted, target: roleOwner, inject: restartServiceManually},
	{name: "stop-by-hand", impact: groupInterrupted, target: roleOwner, inject: manualScriptAction("stop")},
	{name: "start-where-it-runs", target: roleOwner, inject: manualScriptAction("start")},
	{name: "start-elsewhere", target: roleSpare, followUps: []string{"move-here", "reset"}, maxDuration: shortDuration, inject: manualScriptAction("start")},
	{name: "automation-starts-all", impact: allNodes, inject: onAllNodes(manualScriptAction("start"))},
	{name: "enabled-at-boot", maxDuration: longDuration, followUps: []string{"reboot", "reset"}, inject: func(t *eventTask) error {
		return t.overrideFile("knobs/"+t.group+".at-boot", t.groupSpec.manualCommand("start"), 0o644)
	}},
	{name: "address-removed", impact: groupInterrupted, target: roleOwner, inject: shellAction("ip address del ADDRESS/24 dev eth0", "")},
	{name: "address-by-hand", impact: groupInterrupted | groupSuspended | groupDuplicateVIP, target: roleSpare, maxDuration: shortDuration, uses: "address",
		inject: shellAction("ip address add ADDRESS/24 dev eth0", "ip address del ADDRESS/24 dev eth0")},
	{name: "network-restart", impact: nodePublicDown, uses: "eth0", inject: func(t *eventTask) error {
		own := "192.168.60.1" + strings.TrimPrefix(t.node, "node") + "/24"
		return t.runShell("ip link set eth0 down; ip -4 address flush dev eth0; sleep " + pickVariant(t, "0.1", "1", "3") +
			"; ip address add " + own + " dev eth0; ip link set eth0 up")
	}},
	{name: "run-cleaned", inject: shellAction("find /run/picket -type f -delete", "")},
}

// alterScript returns an action that changes the text and the mode of the group's script for the duration of
// the event. A mode of 0 removes the script.
func alterScript(change func(text string) string, mode uint32) func(*eventTask) error {
	return func(t *eventTask) error {
		return t.overrideFile(t.groupSpec.script, change(t.groupSpec.scriptText()), mode)
	}
}

func unchanged(text string) string { return text }

// changeProgramMode returns an action that changes the mode of the service's program for the duration of the event.
// A mode of 0 removes the program.
func changeProgramMode(mode uint32) func(*eventTask) error {
	return func(t *eventTask) error {
		path, text := t.groupSpec.program()
		return t.overrideFile(path, text, mode)
	}
}

var packageKinds = []eventKind{
	{name: "package-update", impact: groupInterrupted | groupCannotStart, target: roleOwner, maxDuration: 3 * time.Second, uses: "program", inject: func(t *eventTask) error {
		return errors.Join(manualScriptAction("stop")(t), changeProgramMode(0)(t), manualScriptAction("start")(t))
	}},
	{name: "program-missing", impact: groupCannotStart, maxDuration: longDuration, uses: "program", followUps: startTriggers, inject: changeProgramMode(0)},
	{name: "program-rights", impact: groupCannotStart | allNodes, maxDuration: longDuration, uses: "program", followUps: startTriggers, inject: onAllNodes(changeProgramMode(0o644))},
	{name: "script-missing", impact: groupCannotStart | groupUnmonitored | groupSlow, maxDuration: longDuration, uses: "script", followUps: stopTriggers, inject: alterScript(unchanged, 0)},
	{name: "script-rights", impact: groupCannotStart | groupUnmonitored | groupSlow, maxDuration: longDuration, uses: "script", followUps: stopTriggers, inject: alterScript(unchanged, 0o644)},
	{name: "script-open-to-all", impact: groupCannotStart | groupUnmonitored | groupSlow, maxDuration: longDuration, uses: "script", followUps: stopTriggers, inject: alterScript(unchanged, 0o777)},
	{name: "script-syntax-error", impact: groupCannotStart | groupUnmonitored | groupSlow | allNodes, maxDuration: longDuration, uses: "script", followUps: stopTriggers,
		inject: onAllNodes(alterScript(func(s string) string { return strings.Replace(s, "case $1 in", "case $1 ni", 1) }, 0o755))},
	{name: "script-from-windows", impact: groupCannotStart | groupUnmonitored | groupSlow, maxDuration: longDuration, uses: "script", followUps: stopTriggers,
		inject: alterScript(func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }, 0o755)},
	{name: "script-replaced", maxDuration: shortDuration, uses: "script", inject: alterScript(func(s string) string { return s + "# version 2\n" }, 0o755)},
}
