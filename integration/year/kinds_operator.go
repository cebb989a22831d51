package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// editConfig returns an action that changes the cluster configuration for the duration of the event.
func editConfig(change func(t *eventTask, f *clusterConfig)) func(*eventTask) error {
	return func(t *eventTask) error {
		t.edits.Store(t, func(f *clusterConfig) { change(t, f) })
		err := t.applyConfig(t.ctx, t.variant, "")
		if !isRefusal(err) {
			t.sleepForEventDuration()
		}
		t.edits.Delete(t)
		t.restoreConfig()
		return err
	}
}

// restoreConfig applies the intended configuration until that succeeds. It uses --force if picket refuses,
// because a node may temporarily lack something that the configuration requires.
func (t *eventTask) restoreConfig() {
	t.retryUntilDone(func() error {
		err := t.applyConfig(t.ctx, t.variant, "")
		if isRefusal(err) {
			err = t.applyConfig(t.ctx, t.variant, "--force")
		}
		t.variant++ // Try another node next time.
		return err
	})
}

// nextNode returns the element of among that follows node, wrapping around at the end.
func nextNode(among []string, node string) string {
	return among[(slices.Index(among, node)+1)%len(among)]
}

// addGroupEdit returns a configuration change that adds a group with one virtual IP and any extra resources.
func addGroupEdit(name, address, nic, extraResources string) func(*eventTask, *clusterConfig) {
	return func(_ *eventTask, f *clusterConfig) {
		f.extraGroups = append(f.extraGroups,
			fmt.Sprintf("%s: {nodes: [%s], resources: [%s%s]}", name, strings.Join(f.members, ", "), addressResource(address, nic), extraResources))
	}
}

// applyInvalidConfig applies a configuration that contains a mistake. picket is expected to refuse it, and the attempt
// must have no effect.
func applyInvalidConfig(t *eventTask) error {
	typo := pickVariant(t, [2]string{"resources:", "resource:"}, [2]string{"  db:", " db:"}, [2]string{".201/", ".200/"},
		[2]string{"after: db", "after: bd"}, [2]string{"eth0", "eht0"}, [2]string{"scripts/httpd", "scripts/htptd"})
	text := strings.ReplaceAll(t.currentConfig().String(), typo[0], typo[1])
	if err := t.applyConfigText(t.ctx, t.variant, text, ""); err == nil {
		t.restoreConfig() // picket accepted it because it could not query some node.
	}
	return nil
}

var editKinds = []eventKind{
	{name: "edit-comment", maxDuration: shortDuration, inject: editConfig(func(t *eventTask, f *clusterConfig) { f.comment = "ticket " + t.at.String() })},
	{name: "edit-check", maxDuration: longDuration, inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.monitor[t.group] = "monitor: {interval: " + pickVariant(t, "500ms", "2s") + ", timeout: 3s}"
	})},
	{name: "edit-timing", impact: allNodes, maxDuration: longDuration, uses: "timing", inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.timing = pickVariant(t, "{profile: default, lease: 7s, watchdog: 7s}", relaxedTiming)
	})},
	{name: "edit-new-group", impact: allNodes, maxDuration: longDuration, uses: "new group", inject: editConfig(addGroupEdit("new", "192.168.60.210", "eth0", ""))},
	{name: "edit-bad-group", impact: allNodes, maxDuration: longDuration, uses: "bad group", inject: editConfig(addGroupEdit("bad", "192.168.60.250", "eth0", ""))},
	{name: "edit-new-address", impact: allNodes, maxDuration: longDuration, uses: "new address", inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.extraResource[t.group] = addressResource("192.168.60.211", "eth0")
	})},
	{name: "edit-taken-address", impact: allNodes | groupCannotStart, maxDuration: longDuration, uses: "new address", inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.extraResource[t.group] = addressResource("192.168.60.251", "eth0")
	})},
	{name: "edit-drops-node", impact: groupInterrupted | groupCannotStart, maxDuration: longDuration, uses: "nodes", inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.excludedNode[t.group] = t.node
	})},
	{name: "edit-swaps-bmcs", impact: nodeUnfenceable | allNodes, uses: "bmcs", maxDuration: longDuration, followUps: fenceTriggers, inject: editConfig(func(t *eventTask, f *clusterConfig) {
		f.bmc["node1"], f.bmc["node2"] = "node2", "node1"
	})},
	{name: "edit-alert-hangs", impact: allNodes, maxDuration: longDuration, uses: "alerts", followUps: []string{"crash", "reset"}, inject: func(t *eventTask) error {
		for _, n := range t.Nodes {
			if err := t.writeFile(n, "scripts/alert", "#!/bin/sh\nexec sleep 1000\n", 0o755); err != nil {
				return err
			}
		}
		return editConfig(func(_ *eventTask, f *clusterConfig) {
			f.alerts = append(f.alerts, "{program: /etc/picket/scripts/alert}", "{mail: {to: [admin@example.org], server: mail.example.org}}")
		})(t)
	}},
	{name: "edit-slip", inject: applyInvalidConfig},
	{name: "two-colleagues", impact: allNodes, inject: onAllNodes(func(t *eventTask) error {
		// Without --revision, a colleague could bring back an edit that another event has just reverted.
		return t.runShell(`revision=$(picket config show 2>&1 >/tmp/$$.yaml | sed -n 's/^# revision \([0-9]*\).*/\1/p') && ` +
			`echo '# NODE was here' >>/tmp/$$.yaml && picket apply --revision "$revision" /tmp/$$.yaml`)
	})},
	{name: "node-file-slip", uses: "daemon", inject: shellAction("cp -p /etc/picket/node.yaml /tmp/node.yaml && echo 'log-level: debug' >>/etc/picket/node.yaml; "+
		"picket reload; cp -p /tmp/node.yaml /etc/picket/node.yaml", "")},
}

var commandKinds = []eventKind{
	{name: "move", impact: groupInterrupted, inject: picketAction("group move GROUP", "")},
	{name: "move-here", impact: groupInterrupted, target: roleSpare, inject: picketAction("group move GROUP --to NODE", "")},
	{name: "move-for-a-while", impact: groupInterrupted, target: roleSpare, maxDuration: longDuration, inject: picketAction("group move GROUP --to NODE --for LASTS", "")},
	{name: "group-restart", impact: groupInterrupted, inject: picketAction("group restart GROUP", "")},
	{name: "group-stop", impact: groupInterrupted | groupSuspended, maxDuration: shortDuration, inject: picketAction("group stop GROUP", "group start GROUP")},
	{name: "ban", impact: groupInterrupted | groupCannotStart, maxDuration: longDuration, inject: picketAction("group ban GROUP --node NODE", "group unban GROUP --node NODE")},
	{name: "cleanup", inject: picketAction("group cleanup GROUP", "")},
	{name: "standby", impact: nodeEvacuated, maxDuration: longDuration, inject: picketAction("node standby NODE", "node online NODE")},
	{name: "standby-forgotten", impact: nodeEvacuated | needsRemedy, inject: picketAction("node standby NODE", "")},
	{name: "maintenance", impact: nodeInMaintenance, maxDuration: longDuration, followUps: []string{"restart-by-hand", "picket-reload", "reboot"},
		inject: picketAction("node maintenance NODE", "node online NODE")},
	{name: "unmanage", impact: groupUnmanaged, maxDuration: longDuration, followUps: []string{"restart-by-hand", "stop-by-hand", "package-update"},
		inject: picketAction("group unmanage GROUP", "group manage GROUP")},
	{name: "unmanage-forgotten", impact: groupUnmanaged | needsRemedy, inject: picketAction("group unmanage GROUP", "")},
	{name: "fence-by-operator", impact: nodeUnreachable, uses: "daemon", maxDuration: shortDuration, inject: picketAction("fence NODE --confirm NODE --reason drill", "")},
	{name: "fence-test", inject: picketAction("fence test NODE", "")},
	{name: "key-rotate", inject: func(t *eventTask) error {
		_ = t.runShell("picket ca rotate") // Earlier releases lack this command.
		return t.runPicket("key rotate")
	}},
	{name: "pager-left-open", maxDuration: longDuration, inject: shellAction("timeout LASTS picket events --follow | sleep 0.1; timeout LASTS picket status --watch --every 100ms | sleep 5", "")},
	{name: "curious", inject: shellAction("cd /tmp; picket why GROUP; picket simulate --lose NODE; picket doctor; picket support; rm -f picket-support*", "")},
}

// installAndReload returns an action that installs a program as the node's picket, as a package would, and
// retries picket reload until it succeeds.
func installAndReload(program func(t *eventTask) string) func(*eventTask) error {
	return func(t *eventTask) error {
		if program(t) == "" {
			return errors.New("this cluster has had no other version")
		}
		if err := t.installPicket(t.node, program(t)); err != nil {
			return err
		}
		t.retryUntilDone(func() error { return t.runShell("picket reload") })
		return nil
	}
}

func currentProgramName(*eventTask) string { return currentProgram }

// finalizeUpgrade finalizes the upgrade, which rules out a downgrade. It first upgrades any node that does not
// run the current version.
func finalizeUpgrade(t *eventTask) error {
	t.retryUntilDone(func() error {
		err := t.runPicket("upgrade finalize")
		for _, n := range t.Nodes {
			if isRefusal(err) || t.installedPicket(n) != currentProgram {
				installErr := t.installPicket(n, currentProgram)
				_, reloadErr := t.performStep(t.ctx, remedyStep{n, "picket reload"})
				err = errors.Join(err, installErr, reloadErr)
			}
		}
		return err
	})
	t.finalized.Store(true)
	return nil
}

var upgradeKinds = []eventKind{
	{name: "upgrade", impact: nodeReloads, uses: "daemon", inject: installAndReload(currentProgramName)},
	{name: "upgrade-all-at-once", impact: nodeReloads | allNodes, uses: "daemon", inject: onAllNodes(installAndReload(currentProgramName))},
	{name: "upgrade-broken", maxDuration: 3 * time.Second, uses: "daemon", inject: func(t *eventTask) error {
		was := t.installedPicket(t.node)
		err := t.installPicket(t.node, "note") // any program that is not picket
		_ = t.runShell(nodeBin + "/" + was + " reload")
		return errors.Join(err, t.installPicket(t.node, was))
	}},
	{name: "way-back", impact: nodeReloads, uses: "daemon", inject: installAndReload(func(t *eventTask) string {
		if t.finalized.Load() || t.release == "" {
			return ""
		}
		return "picket-" + t.release
	})},
	{name: "finalize", inject: func(t *eventTask) error {
		// Only the event that ends the last mixed-version week may finalize. A randomly drawn one would cut
		// those weeks short.
		if t.at < injectionWindow {
			return errors.New("too early")
		}
		return finalizeUpgrade(t)
	}},
}
