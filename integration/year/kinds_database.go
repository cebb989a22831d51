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
)

const standbyEmptied = "standby-emptied"

// Scripts for pgtest.Run.
const (
	// killPostmaster checks the name of the process, because the PID file may date from an earlier boot.
	killPostmaster = `p=$(head -n 1 $D/postmaster.pid); grep -qx postgres /proc/$p/comm; kill -KILL $p`
	// requireStandby fails on a node that was promoted after the event chose it.
	requireStandby  = `as psql -XAtc 'select pg_is_in_recovery()' | grep -qx t; `
	stopWALReceiver = `p=$(as psql -XAtc 'select pid from pg_stat_wal_receiver'); [ -n "$p" ]; kill -STOP $p; echo $p`
	// emptyDataDir removes pg_control first, so that an interrupted run does not leave what looks like a database. The
	// server may create files during the first pass.
	emptyDataDir = `rm $D/global/pg_control; rm -rf $D/* || :; rm -rf $D/*`
)

// primaryFailures follow a trouble of a standby, while the in-sync set changes.
var primaryFailures = []string{"reset", "power-button", "reboot", "isolated", "primary-killed"}

// databaseKinds belong to no family. They are drawn by withDatabase.
var databaseKinds = []kind{
	{name: "primary-killed", harm: interrupts, where: owner, only: pg, play: pgScript(killPostmaster)},
	{name: "standby-killed", harm: stallsCommits, where: spare, only: pg, then: primaryFailures, play: pgScript(requireStandby + killPostmaster)},
	{name: "walreceiver-stopped", harm: stallsCommits, where: spare, only: pg, lasts: long, uses: "walreceiver", then: primaryFailures,
		play: func(t *turn) error {
			resume, err := t.pauseWALReceiver(t.node)
			if err != nil {
				return err
			}
			t.wait()
			resume()
			return nil
		}},
	{name: "switchover", harm: interrupts, where: spare, only: pg, lasts: 3 * time.Second, then: []string{"reset", "picket-killed", "move"},
		play: ordered("group move GROUP --to NODE", "")},
	{name: standbyEmptied, harm: unfit | stallsCommits, where: spare, only: pg, uses: "replica", then: primaryFailures, play: emptyStandby},
	{name: "primary-abandoned", harm: lost, where: owner, only: pg, lasts: 21 * time.Second, uses: "daemon", play: abandonPrimary},
}

// pgScript returns a kind that runs a script on the node of the event.
func pgScript(script string) func(*turn) error {
	return func(t *turn) error {
		_, err := t.pgRun(t.ctx, commandTimeout, t.node, script)
		return err
	}
}

// pauseWALReceiver sends SIGSTOP to the WAL receiver on a node, and returns a function that sends SIGCONT.
func (t *turn) pauseWALReceiver(node string) (resume func(), err error) {
	pid, err := t.pgRun(t.ctx, commandTimeout, node, stopWALReceiver)
	if err != nil {
		return nil, err
	}
	return func() {
		// The process may have been killed, or the node may have rebooted.
		_, _ = t.pgRun(t.ctx, commandTimeout, node, "grep -qx postgres /proc/"+pid+"/comm; kill -CONT "+pid)
	}, nil
}

// emptyStandby empties the data directory of a running standby. The trouble lasts until the directory holds a database
// again. It requires that another node is acknowledging writes, so that it never destroys the only copy of a row.
func emptyStandby(t *turn) error {
	if !t.seen.served(pg) || t.seen.owner(pg) == t.node || !slices.Contains(t.members, t.node) {
		return errors.New("the node is not a standby of a working primary")
	}
	err := pgScript(requireStandby + emptyDataDir)(t)
	control := filepath.Join(pgtest.DataDir(t.Lab, t.pgVersion, t.node), "global/pg_control")
	t.insist(func() error { _, err := os.Stat(control); return err })
	return err
}

// divergeFor is long enough for the primary to exclude its stalled standbys, close their connections, and acknowledge rows
// that are not in their socket buffers.
const divergeFor = 7 * time.Second

// abandonPrimary lets the primary acknowledge rows without its standbys, and then powers it off. An impatient administrator
// runs the accept-loss command that status prints, provided that its cost names a time.
func abandonPrimary(t *turn) error {
	others := slices.DeleteFunc(slices.Clone(t.members), func(n string) bool { return n == t.node })
	var resumes []func()
	for _, n := range others {
		if resume, err := t.pauseWALReceiver(n); err == nil { // Otherwise the node is not replicating anyway.
			resumes = append(resumes, resume)
		}
	}
	sleep(t.ctx, divergeFor)
	err := t.Lab.Power(t.ctx, t.node, false)
	for _, resume := range resumes {
		resume()
	}
	for i, end := t.n, time.Now().Add(t.lasts); time.Now().Before(end) && sleep(t.ctx, time.Second); i++ {
		node := others[i%len(others)]
		s, err := t.databaseStatus(t.ctx, node)
		if err != nil {
			continue
		}
		offer, _ := s.lossOffer()
		if _, named := lossTime(offer.cost); named && slices.Equal(offer.awaited, []string{t.node}) {
			_ = t.acceptLoss(t.ctx, node, offer) // If it fails, status prints it again.
		}
	}
	return errors.Join(err, t.Lab.Plug(t.ctx, t.node))
}

// groupKinds names the kinds that act on one group and need no script.
var groupKinds = strings.Fields(`move move-here move-for-a-while group-restart group-stop ban cleanup unmanage unmanage-forgotten
	curious edit-check edit-new-address edit-taken-address edit-drops-node address-removed address-by-hand`)

// needsScript reports whether a kind acts on the script or the program of a group, which the PostgreSQL group lacks.
func (k *kind) needsScript() bool {
	if slices.Contains(groupKinds, k.name) || k.name == "network-restart" || k.name == "run-cleaned" {
		return false
	}
	return k.in(slices.Concat(serviceKinds, handKinds, packageKinds))
}

func (k *kind) in(kinds []kind) bool {
	return slices.ContainsFunc(kinds, func(other kind) bool { return other.name == k.name })
}

// withDatabase returns the story with the PostgreSQL group and with additional events that are aimed at it. These come from
// a separate random stream, so the other events of the seed stay the same.
func (s story) withDatabase(seed uint64) story {
	const stream = 1 << 32
	weight := weights()
	s.postgres, s.weeks = true, slices.Clone(s.weeks)
	for i, w := range s.weeks {
		if s.release != "" && i < mixedWeeks {
			continue
		}
		d := dice{Rand: rand.New(rand.NewPCG(seed, stream+uint64(i))), weight: weight, hot: pg}
		gentle := !slices.ContainsFunc(w, func(e event) bool { return kindNamed(e.kind).harm&disruptive != 0 })
		s.weeks[i] = slices.Concat(w, d.databaseEvents(gentle)).sorted()
	}
	return s
}

// databaseEvents draws one or two database kinds and one general kind, with their follow-up events. A gentle week gets no
// disruptive event, because that would excuse outages of the other groups.
func (d dice) databaseEvents(gentle bool) week {
	allowed := func(k *kind) bool {
		return !k.needsScript() && !k.in(upgradeKinds) && (!gentle || k.harm&disruptive == 0)
	}
	specific := func() *kind { return &databaseKinds[d.IntN(len(databaseKinds))] }
	general := func() *kind {
		if d.IntN(2) == 0 {
			return kindNamed(groupKinds[d.IntN(len(groupKinds))])
		}
		return d.kind()
	}
	var w week
	for _, draw := range []func() *kind{specific, general, specific}[:2+d.IntN(2)] {
		k := draw()
		for !allowed(k) {
			k = draw()
		}
		for _, e := range d.withFollowUp(k) {
			if e.group = pg; allowed(kindNamed(e.kind)) {
				w = append(w, e)
			}
		}
	}
	return w
}
