//go:build integration && slow

package postgresql

import (
	"context"
	"errors"
	"fmt"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// startLogical is like start, with the lowest wal_level that allows logical slots, and with a publication of the table t.
func (p *testPair) startLogical(maxLoss int64) *testPair {
	if p != nil {
		if p.a.appendToConf("wal_log_hints = on"); !p.a.db.has(decodingOnDemand) {
			p.a.appendToConf("wal_level = logical")
		}
		p.start(maxLoss).a.sql("create publication numbers for table public.t")
	}
	return p
}

// startThirdServer starts a server outside the pair, with an empty table t.
func (p *testPair) startThirdServer() {
	p.sh(`D=/run/third; install -d -o postgres $D; as $B/initdb --no-sync $D
		as $B/pg_ctl -D $D -l $D/log -o "-k $D -c listen_addresses= -c wal_level=logical -c wal_retrieve_retry_interval=300" start`)
	p.Cleanup(func() { p.sh("as $B/pg_ctl -D /run/third -m immediate stop") })
	p.third("create table t (n int)")
}

func (p *testPair) third(sql string) string {
	p.Helper()
	return p.sh(`as $B/psql -XAtq -h /run/third -c "` + sql + `"`)
}

// subscribe makes the third server copy the table t from whichever node is the primary, through the slot feed.
func (p *testPair) subscribe(options string) {
	p.third("create subscription feed connection 'host=/run/postgresql/a,/run/postgresql/b target_session_attrs=primary' publication numbers " + options)
	p.tendUntil("the table has been copied", func() bool { return p.third("select srsubstate from pg_subscription_rel") == "r" })
}

const insertNumbers = "insert into public.t select max(n) + generate_series(1, 10) from public.t"

// awaitDelivery waits until the third server has each of the node's rows exactly once.
func (m *testNode) awaitDelivery() {
	m.p.Helper()
	const summary = "select count(*) || ' rows, ' || md5(string_agg(n::text, ',' order by n)) from public.t"
	want := m.sql(summary)
	m.p.tendUntil("the subscriber has "+want, func() bool { return m.p.third(summary) == want })
	m.p.Log("the subscriber has " + want)
}

// keepWriting inserts numbers until the server stops.
func (m *testNode) keepWriting() {
	ctx := m.p.ctx()
	c, err := m.db.connect(ctx)
	m.p.must(err)
	before := parseInt(m.sql("select count(*) from public.t"))
	go func() {
		defer c.Close(ctx)
		for err == nil {
			_, err = execSQL(ctx, c, "select pg_sleep(0.005); "+insertNumbers)
		}
	}()
	m.p.tendUntil("rows are written", func() bool { return parseInt(m.sql("select count(*) from public.t")) > before+500 })
}

// awaitSlotCondition waits until the node's condition contains text, or until it has ended if text is "".
func (m *testNode) awaitSlotCondition(code reason.Code, text string) {
	m.p.Helper()
	m.p.tendUntil(fmt.Sprintf("%s of %s is %q", code, m.name, text), func() bool {
		got := m.condition(code)
		return strings.Contains(got, text) && (text != "" || got == "")
	})
}

func (m *testNode) awaitCopy() {
	m.p.Helper()
	began := time.Now()
	m.p.tendUntil("the slot is synchronized", func() bool {
		return m.sql("select synced and not temporary from pg_replication_slots where slot_name = 'feed'") == "t" &&
			m.condition(reason.DatabaseSlotNotSynced) == ""
	})
	for _, primary := range []*testNode{m.p.a, m.p.b} {
		if primary != m && m.View().Owner == primary.name {
			primary.assertSwitchoverLoss("")
		}
	}
	m.p.Logf("%s has a copy after %s", m.name, time.Since(began))
}

func (m *testNode) awaitLedger(names string) {
	m.p.Helper()
	m.p.tendUntil("the ledger has "+names, func() bool { return strings.Join(m.db.readLedger(m.View()).names(slotKey), " ") == names })
}

func (m *testNode) acknowledge(slot string) {
	_, _, err := m.db.Answer(m.p.ctx(), "", []string{RequestAcknowledgeSlot, slot})
	m.p.must(err)
}

// failOverTo crashes the primary, promotes the other node, and leaves the former primary down.
func (m *testNode) failOverTo(to *testNode) {
	m.crash()
	to.tend()
	to.promote()
}

// TestFailoverSlot checks that a subscriber receives each row exactly once while the primary keeps changing.
func TestFailoverSlot(t *testing.T) {
	p := newRedHatPair(t).startLogical(0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.awaitSetting("hot_standby_feedback", "off")
	p.startThirdServer()
	p.subscribe("with (failover)")
	for _, step := range [][2]*testNode{{a, b}, {b, a}} {
		step[1].awaitCopy()
		step[0].keepWriting()
		p.switchOver(step[0], step[1])
		step[1].sql(insertNumbers)
		step[1].awaitDelivery()
	}
	if !p.sawEvent("it would keep the standby from copying") {
		t.Error("the removal of the original slot was not reported")
	}

	p.Log("a crash, with a synchronization worker that waits for the dead primary")
	b.awaitCopy()
	a.keepWriting()
	// The postmaster starts a delayed worker only when something wakes it, as the connections of the periodic checks do.
	p.tendUntil("the worker runs", func() bool { pid, _ := b.db.querySyncWorker(p.ctx()); return pid != 0 })
	p.sh("nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in meta l4proto tcp drop'")
	wait.Until(p, time.Minute, "the worker waits", func() bool {
		b.tend()
		return b.sql("select wait_event from pg_stat_activity where backend_type = 'slotsync worker'") != "ReplicationSlotsyncMain"
	})
	a.failOverTo(b)
	p.sh("nft delete table inet cut")
	b.sql(insertNumbers)
	b.awaitDelivery()
	a.boot()
	p.awaitInSync()
	a.awaitCopy()
	b.keepWriting()
	p.switchOver(b, a)

	p.Log("a restart in place, which lowers a limit")
	p.declare(declaredSettings{Parameters: settings{"max_connections": "80"}})
	p.awaitOrder("[a b]")
	p.must(a.db.Stop(p.ctx()))
	p.tendUntil("a is a standby", func() bool { return a.db.queryStatus(p.ctx()).isResponsive() })
	a.promote()
	p.awaitInSync()
	b.restart()
	p.awaitSetting("max_connections", "80")
	a.sql(insertNumbers)
	a.awaitDelivery()
	if notices, c := a.db.readLedger(a.View()).findings(), p.compare(); len(notices)+len(c.Differences) > 0 {
		t.Errorf("false warnings: %v %v", notices, c.Differences)
	}
	if problem := a.db.startupProblem(settings{"wal_level": "replica"}); strings.Contains(problem, "feed") == a.db.has(decodingOnDemand) {
		t.Errorf("lowering wal_level: %q", problem)
	}

	p.third("drop subscription feed")
	a.awaitLedger("")
	p.awaitSetting("hot_standby_feedback", "off")
	if left := b.db.slotsOnDisk(); len(left) > 0 || a.condition(reason.DatabaseSlotLost) != "" {
		t.Errorf("a dropped slot is reported as lost, or the standby still has %v", left)
	}
}

// TestConsumerWaitsForInSyncSet checks that a consumer waits for an asynchronous standby exactly as long as that can be promoted.
func TestConsumerWaitsForInSyncSet(t *testing.T) {
	p := newRedHatPair(t).startLogical(16 << 20)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.startThirdServer()
	p.subscribe("with (failover)")
	b.awaitCopy()
	holdBack := func() {
		before := p.third("select count(*) from t")
		p.failExcludes = true
		p.must(b.db.Halt(p.ctx()))
		p.updatePeer("b", func(b *resources.Peer) { b.Up = false })
		a.tend()
		a.sql(insertNumbers)
		p.tendUntil("the sender waits", func() bool {
			return a.sql("select count(*) from pg_stat_activity where wait_event = 'WaitForStandbyConfirmation'") == "1"
		})
		if p.failExcludes = false; p.third("select count(*) from t") != before {
			t.Fatal("the subscriber is ahead of a standby in the in-sync set")
		}
	}
	holdBack()
	a.awaitDelivery()

	p.Log("the consumer waits for the standby before that joins the set")
	p.failIncludes = true
	b.boot()
	p.tendUntil("an Include", func() bool { return p.sawEvent("perhaps") })
	if w := a.db.inSync.trackers["b"]; w.barrier == nil || a.sql("show "+standbySlotsParameter) != "picket_b" {
		t.Error("the standby was included although the consumer may be ahead of it")
	}
	p.failIncludes = false
	p.awaitInSync()

	p.Log("the consumer never sees the commits that a failover loses")
	holdBack()
	b.boot()
	a.failOverTo(b)
	b.sql("insert into public.t values (1000)")
	b.awaitDelivery()
}

// TestSlotsThatDoNotMove follows an ordinary logical slot and a physical one through a switchover, a switchback and a crash.
func TestSlotsThatDoNotMove(t *testing.T) {
	inBothLogicalLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.startThirdServer()
		p.subscribe("")
		a.sql("select pg_create_physical_replication_slot('barman', true)")
		a.awaitSlotCondition(reason.DatabaseSlotAtRisk, "feed (")
		a.awaitSlotCondition(reason.DatabaseSlotAtRisk, "barman (physical")
		a.awaitLedger("barman feed")
		if notes := a.db.slotAdoptionNotes(p.ctx()); len(notes) != 2 || !strings.Contains(notes[1], "barman, feed") {
			p.Errorf("notes: %q", notes)
		}

		p.Log("a restart in place keeps the slots")
		a.keepWriting()
		p.must(a.db.Stop(p.ctx()))
		p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
		p.tendUntil("a is a standby", func() bool { return !a.tend().RefusesClients })
		a.promote()
		p.awaitInSync()
		a.sql(insertNumbers)
		a.awaitDelivery()
		a.awaitSlotCondition(reason.DatabaseSlotLost, "")
		p.awaitSetting("hot_standby_feedback", "off")

		p.switchOver(a, b)
		b.sql(insertNumbers)
		b.awaitSlotCondition(reason.DatabaseSlotLost, "barman (from a), feed (from a)")
		// Removing a row that a single transaction has inserted and deleted causes no conflict on a standby.
		b.sql("create table public.u ()")
		b.sql("drop table public.u")
		p.tendUntil("the logical slot is removed", func() bool {
			b.sql("vacuum pg_class") // A standby that can read the slot keeps it until it is invalid.
			return p.sawEvent(`feed (database "postgres", plugin "pgoutput"`)
		})
		a.awaitSlotCondition(reason.DatabaseSlotAbandoned, "slots barman")
		b.acknowledge("barman")
		b.awaitSlotCondition(reason.DatabaseSlotLost, "slots feed (from a)")
		b.acknowledge("*")
		b.awaitSlotCondition(reason.DatabaseSlotLost, "")

		p.switchOver(b, a)
		a.awaitSlotCondition(reason.DatabaseSlotStale, "slots barman (from a) at")
		p.third("alter subscription feed disable")
		p.third("alter subscription feed set (slot_name = none); drop subscription feed; truncate t")
		p.tendUntil("the slots are dropped", func() bool {
			a.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active and slot_name in ('feed', 'barman')")
			return len(a.db.slotsOnDisk()) == 0
		})
		a.acknowledge("*")
		p.subscribe("")
		a.awaitDelivery()
		a.awaitLedger("feed")

		p.Log("a consumer that creates its slot again does not hide the loss")
		a.keepWriting()
		p.must(b.db.Halt(p.ctx()))
		a.sql(localCommit + "insert into public.t values (0)") // a will be rewound.
		a.failOverTo(b)
		b.sql("select pg_create_logical_replication_slot('feed', 'pgoutput')")
		b.awaitSlotCondition(reason.DatabaseSlotLost, "slots feed (from a)")
		a.boot()
		p.awaitInSync()
		if !p.sawEvent("no slot survives") {
			p.Error("the rewind has removed the slot silently")
		}
		b.restart()
		b.awaitSlotCondition(reason.DatabaseSlotLost, "slots feed (from a)")
		b.awaitSlotCondition(reason.DatabaseSlotStale, "")
	})
}

func inBothLogicalLayouts(t *testing.T, test func(p *testPair)) {
	for name, create := range map[string]func(*testing.T) *testPair{"debian": newPair, "redhat": newRedHatPair} {
		t.Run(name, func(t *testing.T) {
			if p := create(t).startLogical(0); p != nil {
				test(p)
			}
		})
	}
}

// TestTemporaryCopy checks the warnings about a failover slot whose consumer has not advanced since it was copied.
func TestTemporaryCopy(t *testing.T) {
	p := newRedHatPair(t).startLogical(0)
	if p == nil {
		return
	}
	p.b.appendToConf("hot_standby_feedback = off")
	p.a.sql("select pg_create_logical_replication_slot('feed', 'pgoutput', failover => true)")
	p.a.sql(insertNumbers)
	p.b.awaitSlotCondition(reason.DatabaseSlotNotSynced, "feed (hot_standby_feedback is set to off)")
	p.b.appendToConf("hot_standby_feedback = on")
	p.b.awaitSlotCondition(reason.DatabaseSlotNotSynced, "feed (its consumer must advance first)")
	if out, _, err := p.a.db.Answer(p.ctx(), "", []string{RequestSwitchoverLoss, "b"}); !strings.Contains(out, "feed (not known to be copied to b") {
		p.Errorf("a switchover loses %s: %v", out, err)
	}
	if why := p.b.tend().Why; !strings.Contains(why, "not synchronized all failover slots") {
		t.Errorf("a failover would not prefer another standby: %q", why)
	}
	p.switchOver(p.a, p.b)
	p.b.awaitSlotCondition(reason.DatabaseSlotLost, "feed (from a)")
	p.tendUntil("the original is reported", func() bool {
		return p.a.condition(reason.DatabaseSlotAbandoned) != "" || p.sawEvent("it was abandoned, and PostgreSQL has invalidated it")
	})
}

// TestStalledConsumer checks that a consumer that has stopped reading does not prevent a clean shutdown, and that its slot is
// reported before and after it exceeds max_slot_wal_keep_size.
func TestStalledConsumer(t *testing.T) {
	inBothLogicalLayouts(t, func(p *testPair) {
		a := p.a
		a.sql("select pg_create_logical_replication_slot('feed', 'test_decoding')")
		ctx, cancel := context.WithCancel(p.ctx())
		argv := asPostgres(p.binDir+"/pg_recvlogical", "-h", "/run/postgresql/a", "-d", "postgres", "-S", "feed", "--start", "-f", "-")
		consumer := osexec.CommandContext(ctx, argv[0], argv[1:]...)
		p.must(consumer.Start())
		defer func() { cancel(); _ = consumer.Wait() }()
		p.tendUntil("the consumer streams", func() bool { return a.sql("select count(*) from pg_stat_replication where state = 'streaming'") == "2" })
		p.must(consumer.Process.Signal(unix.SIGSTOP))
		a.sql("insert into public.t select generate_series(2, 20000)")
		p.must(a.db.Stop(p.ctx()))
		if p.must(a.db.refreshControlData(p.ctx())); a.db.control.state != "shut down" {
			p.Errorf("the state after the stop is %q", a.db.control.state)
		}
		a.promote()
		p.awaitInSync()

		p.declare(declaredSettings{Parameters: settings{"max_slot_wal_keep_size": "64MB", "wal_keep_size": "0"}})
		p.awaitSetting("max_slot_wal_keep_size", "64MB")
		for _, code := range []reason.Code{reason.DatabaseSlotLags, reason.DatabaseSlotInvalid} {
			p.tendUntil(string(code), func() bool {
				_, err := a.db.checkpointAndSelect(p.ctx(), "pg_switch_wal(); "+insertNumbers+" returning n")
				p.must(err)
				return strings.Contains(a.condition(code), "feed")
			})
		}
	})
}

// TestSubscriber checks that picket makes the subscriptions of the pair synchronous, and that one continues after a failover.
func TestSubscriber(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.startThirdServer()
		p.third("insert into t values (1); create publication numbers for table t")
		p.sh(`as $B/psql -h /run/postgresql/a -c "create subscription inbound connection 'host=/run/third' publication numbers with (copy_data = off)"`)
		a.sql(`create database "it's \ odd"`)
		odd, err := a.db.connectTo(p.ctx(), `it's \ odd`, sessionOptions)
		p.must(err)
		_, err = execSQL(p.ctx(), odd, `create subscription "Not Yet" connection 'host=/run/third' publication numbers with (connect = false)`)
		p.must(errors.Join(err, odd.Close(p.ctx())))
		p.updatePeer("a", func(*resources.Peer) { p.view.Passive = true })
		a.awaitSlotCondition(reason.DatabaseSubscriptionAsync, "inbound in database postgres")
		p.updatePeer("a", func(*resources.Peer) { p.view.Passive = false })
		p.tendUntil("both subscriptions are altered", func() bool { return b.sql("select subsynccommit from pg_subscription") == "on on" })
		a.awaitSlotCondition(reason.DatabaseSubscriptionAsync, "")
		const show = "show wal_receiver_timeout"
		if got, c := a.sql(show)+" "+b.sql(show), p.compare(); got != "1min 5s" || len(c.Differences) > 0 {
			p.Errorf("wal_receiver_timeout is %s, with the differences %v", got, c.Differences)
		}
		p.third(insertNumbers)
		a.failOverTo(b)
		p.third(insertNumbers)
		p.tendUntil("all rows arrive", func() bool { return b.sql("select count(*), count(distinct n) from public.t") == "21 21" })
		if got := b.sql(show); got != "1min" {
			p.Errorf("wal_receiver_timeout is %s after the promotion", got)
		}
	})
}
