package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// edit is a kind in which the cluster file says something else for a while.
func edit(change func(t *turn, f *clusterFile)) func(*turn) error {
	return func(t *turn) error {
		t.edits.Store(t, func(f *clusterFile) { change(t, f) })
		err := t.apply(t.ctx, t.n, "")
		if !refused(err) {
			t.wait()
		}
		t.edits.Delete(t)
		t.putBack()
		return err
	}
}

// putBack applies the file as it should be, by force where a node lacks something just now.
func (t *turn) putBack() {
	t.insist(func() error {
		err := t.apply(t.ctx, t.n, "")
		if refused(err) {
			err = t.apply(t.ctx, t.n, "--force")
		}
		t.n++ // another node may answer
		return err
	})
}

// next is the node after one, among those.
func next(among []string, node string) string {
	return among[(slices.Index(among, node)+1)%len(among)]
}

// newGroup adds a group of one address, and of what else is given.
func newGroup(name, address, nic, more string) func(*turn, *clusterFile) {
	return func(_ *turn, f *clusterFile) {
		f.extra = append(f.extra,
			fmt.Sprintf("%s: {nodes: [%s], resources: [%s%s]}", name, strings.Join(f.members, ", "), addressResource(address, nic), more))
	}
}

// slip applies the file with a mistake in it. It has to be refused, and nothing may come of it.
func slip(t *turn) error {
	wrong := pick(t, [2]string{"resources:", "resource:"}, [2]string{"  db:", " db:"}, [2]string{".201/", ".200/"},
		[2]string{"after: db", "after: bd"}, [2]string{"eth0", "eht0"}, [2]string{"scripts/web", "scripts/wbe"})
	text := strings.ReplaceAll(t.clusterFile().String(), wrong[0], wrong[1])
	if err := t.applyText(t.ctx, t.n, text, ""); err == nil {
		t.putBack() // some node could not be asked
	}
	return nil
}

var editKinds = []kind{
	{name: "edit-comment", lasts: short, play: edit(func(t *turn, f *clusterFile) { f.comment = "ticket " + t.at.String() })},
	{name: "edit-check", lasts: long, play: edit(func(t *turn, f *clusterFile) {
		f.checks[t.group] = "monitor: {interval: " + pick(t, "500ms", "2s") + ", timeout: 3s}"
	})},
	{name: "edit-timing", harm: everywhere, lasts: long, uses: "timing", play: edit(func(t *turn, f *clusterFile) {
		f.timing = pick(t, "{profile: default, lease: 7s, watchdog: 7s}", patient)
	})},
	{name: "edit-new-group", harm: everywhere, lasts: long, uses: "new group", play: edit(newGroup("new", "192.168.60.210", "eth0", ""))},
	{name: "edit-bad-group", harm: everywhere, lasts: long, uses: "bad group", play: edit(newGroup("bad", "192.168.60.250", "eth0", ""))},
	{name: "edit-new-address", harm: everywhere, lasts: long, uses: "new address", play: edit(func(t *turn, f *clusterFile) {
		f.more[t.group] = addressResource("192.168.60.211", "eth0")
	})},
	{name: "edit-taken-address", harm: everywhere | unfit, lasts: long, uses: "new address", play: edit(func(t *turn, f *clusterFile) {
		f.more[t.group] = addressResource("192.168.60.251", "eth0")
	})},
	{name: "edit-drops-node", harm: interrupts | unfit, lasts: long, uses: "nodes", play: edit(func(t *turn, f *clusterFile) {
		f.without[t.group] = t.node
	})},
	{name: "edit-swaps-bmcs", harm: unprovable | everywhere, uses: "bmcs", lasts: long, then: silences, play: edit(func(t *turn, f *clusterFile) {
		f.bmc["node1"], f.bmc["node2"] = "node2", "node1"
	})},
	{name: "edit-alert-hangs", harm: everywhere, lasts: long, uses: "alerts", then: []string{"crash", "reset"}, play: func(t *turn) error {
		for _, n := range t.Nodes {
			if err := t.put(n, "scripts/alert", "#!/bin/sh\nexec sleep 1000\n", 0o755); err != nil {
				return err
			}
		}
		return edit(func(_ *turn, f *clusterFile) {
			f.alerts = "[{program: /etc/picket/scripts/alert}, {mail: {to: [admin@example.org], server: mail.example.org}}]"
		})(t)
	}},
	{name: "edit-slip", play: slip},
	{name: "two-colleagues", harm: everywhere, play: each(func(t *turn) error {
		return t.sh("picket config show >/tmp/$$.yaml && echo '# NODE was here' >>/tmp/$$.yaml && picket apply /tmp/$$.yaml")
	})},
	{name: "node-file-slip", uses: "daemon", play: shell("cp -p /etc/picket/node.yaml /tmp/node.yaml && echo 'log-level: debug' >>/etc/picket/node.yaml; "+
		"picket reload; cp -p /tmp/node.yaml /etc/picket/node.yaml", "")},
}

var orderKinds = []kind{
	{name: "move", harm: interrupts, play: ordered("group move GROUP", "")},
	{name: "move-here", harm: interrupts, where: spare, play: ordered("group move GROUP --to NODE", "")},
	{name: "move-for-a-while", harm: interrupts, where: spare, lasts: long, play: ordered("group move GROUP --to NODE --for LASTS", "")},
	{name: "group-restart", harm: interrupts, play: ordered("group restart GROUP", "")},
	{name: "group-stop", harm: interrupts | suspends, lasts: short, play: ordered("group stop GROUP", "group start GROUP")},
	{name: "ban", harm: interrupts | unfit, lasts: long, play: ordered("group ban GROUP --node NODE", "group unban GROUP --node NODE")},
	{name: "cleanup", play: ordered("group cleanup GROUP", "")},
	{name: "standby", harm: closed, lasts: long, play: ordered("node standby NODE", "node online NODE")},
	{name: "standby-forgotten", harm: closed | lingers, play: ordered("node standby NODE", "")},
	{name: "maintenance", harm: handsOff, lasts: long, then: []string{"restart-by-hand", "picket-reload", "reboot"},
		play: ordered("node maintenance NODE", "node online NODE")},
	{name: "unmanage", harm: unmanaged, lasts: long, then: []string{"restart-by-hand", "stop-by-hand", "package-update"},
		play: ordered("group unmanage GROUP", "group manage GROUP")},
	{name: "unmanage-forgotten", harm: unmanaged | lingers, play: ordered("group unmanage GROUP", "")},
	{name: "fence-by-operator", harm: lost, uses: "daemon", lasts: short, play: ordered("fence NODE --confirm NODE --reason drill", "")},
	{name: "fence-test", play: ordered("fence test NODE", "")},
	{name: "key-rotate", play: func(t *turn) error {
		_ = t.sh("picket ca rotate") // the releases do not have it
		return t.order("key rotate")
	}},
	{name: "pager-left-open", lasts: long, play: shell("timeout LASTS picket events --follow | sleep 0.1; timeout LASTS picket status --watch --every 100ms | sleep 5", "")},
	{name: "curious", play: shell("cd /tmp; picket why GROUP; picket simulate --lose NODE; picket doctor; picket support; rm -f picket-support*", "")},
}

// install makes a program the node's picket, as a package does, and reloads the daemon until it takes that.
func install(program func(t *turn) string) func(*turn) error {
	return func(t *turn) error {
		if program(t) == "" {
			return errors.New("this cluster has had no other version")
		}
		if err := t.install(t.node, program(t)); err != nil {
			return err
		}
		t.insist(func() error { return t.sh("picket reload") })
		return nil
	}
}

func today(*turn) string { return todays }

// finalize ends the way back, once every node has today's version.
func finalize(t *turn) error {
	t.insist(func() error {
		err := t.order("upgrade finalize")
		for _, n := range t.Nodes {
			if refused(err) || t.installed(n) != todays {
				err = errors.Join(err, t.install(n, todays), t.world.sh(t.ctx, n, "picket reload"))
			}
		}
		return err
	})
	t.finalized.Store(true)
	return nil
}

var upgradeKinds = []kind{
	{name: "upgrade", uses: "daemon", play: install(today)},
	{name: "upgrade-all-at-once", harm: everywhere, uses: "daemon", play: each(install(today))},
	{name: "upgrade-broken", lasts: 3 * time.Second, uses: "daemon", play: func(t *turn) error {
		was := t.installed(t.node)
		err := t.install(t.node, "note") // a program that is no picket
		_ = t.sh(nodeBin + "/" + was + " reload")
		return errors.Join(err, t.install(t.node, was))
	}},
	{name: "way-back", uses: "daemon", play: install(func(t *turn) string {
		if t.finalized.Load() || t.release == "" {
			return ""
		}
		return "picket-" + t.release
	})},
	{name: "finalize", play: func(t *turn) error {
		if t.at < busy { // only the one that ends a week of several versions may take them away
			return errors.New("too early")
		}
		return finalize(t)
	}},
}
