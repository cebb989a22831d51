package main

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/internal/bounded"
)

const kindStandbyEmptied = "standby-emptied"

// Scripts for pgtest.Run.
const (
	// killPostmasterScript checks the name of the process, because the PID file may date from an earlier boot.
	killPostmasterScript = `p=$(head -n 1 $D/postmaster.pid); grep -qx postgres /proc/$p/comm; kill -KILL $p`
	// requireStandbyScript fails on a node that was promoted after the event chose it.
	requireStandbyScript  = `as psql -XAtc 'select pg_is_in_recovery()' | grep -qx t; `
	stopWALReceiverScript = `p=$(as psql -XAtc 'select pid from pg_stat_wal_receiver'); [ -n "$p" ]; kill -STOP $p; echo $p`
	// emptyDataDirScript removes pg_control first, so that an interrupted run does not leave what looks like a database. The
	// server may create files during the first pass.
	emptyDataDirScript = `rm $D/global/pg_control; rm -rf $D/* || :; rm -rf $D/*`
)

// primaryFailures are the kinds that follow a fault of a standby, while the in-sync set changes.
var primaryFailures = []string{"reset", "power-button", "reboot", "isolated", "primary-killed"}

// databaseKinds belong to no family. They are drawn by withDatabase.
var databaseKinds = []eventKind{
	{name: "primary-killed", impact: groupInterrupted, target: roleOwner, onlyGroup: pgGroupName, inject: pgScriptAction(killPostmasterScript)},
	{name: "standby-killed", impact: groupCommitsStalled, target: roleSpare, onlyGroup: pgGroupName, followUps: primaryFailures, inject: pgScriptAction(requireStandbyScript + killPostmasterScript)},
	{name: "walreceiver-stopped", impact: groupCommitsStalled, target: roleSpare, onlyGroup: pgGroupName, maxDuration: longDuration, uses: "walreceiver", followUps: primaryFailures,
		inject: func(t *eventTask) error {
			resume, err := t.pauseWALReceiver(t.node)
			if err != nil {
				return err
			}
			t.sleepForEventDuration()
			resume()
			return nil
		}},
	{name: "switchover", impact: groupInterrupted, target: roleSpare, onlyGroup: pgGroupName, maxDuration: 3 * time.Second, followUps: []string{"reset", "picket-killed", "move"},
		inject: picketAction("group move GROUP --to NODE", "")},
	{name: kindStandbyEmptied, impact: groupCannotStart | groupCommitsStalled, target: roleSpare, onlyGroup: pgGroupName, uses: "replica", followUps: primaryFailures, inject: wipeStandbyData},
	{name: "primary-abandoned", impact: nodeUnreachable, target: roleOwner, onlyGroup: pgGroupName, maxDuration: 21 * time.Second, uses: "daemon", inject: losePrimaryWithUnreplicatedRows},
}

// pgScriptAction returns an action that runs a PostgreSQL script on the event's node.
func pgScriptAction(script string) func(*eventTask) error {
	return func(t *eventTask) error {
		_, err := t.runPGScript(t.ctx, commandTimeout, t.node, script)
		return err
	}
}

// pauseWALReceiver sends SIGSTOP to the WAL receiver on a node, and returns a function that sends SIGCONT.
func (t *eventTask) pauseWALReceiver(node string) (resume func(), err error) {
	pid, err := t.runPGScript(t.ctx, commandTimeout, node, stopWALReceiverScript)
	if err != nil {
		return nil, err
	}
	return func() {
		// The process may have been killed, or the node may have rebooted.
		_, _ = t.runPGScript(t.ctx, commandTimeout, node, "grep -qx postgres /proc/"+pid+"/comm; kill -CONT "+pid)
	}, nil
}

// wipeStandbyData empties the data directory of a running standby. The fault lasts until the directory holds a
// database again. It requires that another node is acknowledging writes, so that it never destroys the only
// copy of a row.
func wipeStandbyData(t *eventTask) error {
	if !t.observer.isServed(pgGroupName) || t.observer.lastServingNode(pgGroupName) == t.node || !slices.Contains(t.members, t.node) {
		return errors.New("the node is not a standby of a working primary")
	}
	err := pgScriptAction(requireStandbyScript + emptyDataDirScript)(t)
	control := filepath.Join(pgtest.DataDir(t.Lab, t.pgVersion, t.node), "global/pg_control")
	t.retryUntilDone(func() error { _, err := os.Stat(control); return err })
	return err
}

// divergeTime is long enough for the primary to exclude its stalled standbys, close their connections, and acknowledge rows
// that are not in their socket buffers.
const divergeTime = 7 * time.Second

// losePrimaryWithUnreplicatedRows lets the primary acknowledge rows without its standbys, and then powers it off. An impatient administrator
// runs the accept-loss command that status prints, provided that its cost names a time.
func losePrimaryWithUnreplicatedRows(t *eventTask) error {
	others := slices.DeleteFunc(slices.Clone(t.members), func(n string) bool { return n == t.node })
	var resumes []func()
	for _, n := range others {
		if resume, err := t.pauseWALReceiver(n); err == nil { // Otherwise the node is not replicating anyway.
			resumes = append(resumes, resume)
		}
	}
	bounded.Sleep(t.ctx, divergeTime)
	err := t.Lab.SetPower(t.ctx, t.node, false)
	for _, resume := range resumes {
		resume()
	}
	for i, end := t.variant, time.Now().Add(t.duration); time.Now().Before(end) && bounded.Sleep(t.ctx, time.Second); i++ {
		node := others[i%len(others)]
		s, err := t.queryDatabaseStatus(t.ctx, node)
		if err != nil {
			continue
		}
		offer, _ := s.findLossOffer()
		if _, named := parseLossTime(offer.cost); named && slices.Equal(offer.awaited, []string{t.node}) {
			_ = t.acceptLoss(t.ctx, node, offer) // If it fails, status prints it again.
		}
	}
	return errors.Join(err, t.Lab.PlugPower(t.ctx, t.node))
}

// scriptlessGroupKinds names the kinds that act on one group and need no script.
var scriptlessGroupKinds = strings.Fields(`move move-here move-for-a-while group-restart group-stop ban cleanup unmanage unmanage-forgotten
	curious edit-check edit-new-address edit-taken-address edit-drops-node address-removed address-by-hand`)

// needsScript reports whether a kind acts on the script or the program of a group, which the PostgreSQL group lacks.
func (k *eventKind) needsScript() bool {
	if slices.Contains(scriptlessGroupKinds, k.name) || k.name == "network-restart" || k.name == "run-cleaned" {
		return false
	}
	return k.isIn(slices.Concat(serviceKinds, manualKinds, packageKinds))
}

func (k *eventKind) isIn(kinds []eventKind) bool {
	return slices.ContainsFunc(kinds, func(other eventKind) bool { return other.name == k.name })
}

// withDatabase returns the scenario with the PostgreSQL group and with additional events that are aimed at it.
// These come from a separate random stream, so the other events of the seed stay the same.
func (s scenario) withDatabase(seed uint64) scenario {
	const stream = 1 << 32
	weight := familyWeights()
	s.postgres, s.weeks = true, slices.Clone(s.weeks)
	for i, w := range s.weeks {
		if s.release != "" && i < mixedVersionWeeks {
			continue
		}
		gen := generator{Rand: rand.New(rand.NewPCG(seed, stream+uint64(i))), weight: weight, focusGroup: pgGroupName}
		gentle := !slices.ContainsFunc(w, func(e event) bool { return findKind(e.kind).impact&disruptive != 0 })
		s.weeks[i] = slices.Concat(w, gen.drawDatabaseEvents(gentle)).sortByTime()
	}
	return s
}

// drawDatabaseEvents draws one or two database kinds and one general kind, with their follow-up events. A gentle week gets no
// disruptive event, because that would excuse outages of the other groups.
func (gen generator) drawDatabaseEvents(gentle bool) week {
	allowed := func(k *eventKind) bool {
		return !k.needsScript() && !k.isIn(upgradeKinds) && (!gentle || k.impact&disruptive == 0)
	}
	specific := func() *eventKind { return &databaseKinds[gen.IntN(len(databaseKinds))] }
	general := func() *eventKind {
		if gen.IntN(2) == 0 {
			return findKind(scriptlessGroupKinds[gen.IntN(len(scriptlessGroupKinds))])
		}
		return gen.drawKind()
	}
	var w week
	for _, draw := range []func() *eventKind{specific, general, specific}[:2+gen.IntN(2)] {
		k := draw()
		for !allowed(k) {
			k = draw()
		}
		for _, e := range gen.drawWithFollowUp(k) {
			if e.group = pgGroupName; allowed(findKind(e.kind)) {
				w = append(w, e)
			}
		}
	}
	return w
}
