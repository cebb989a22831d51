//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// shop is a cluster with the group db, and a client that writes to it.
type shop struct {
	*world
	version string
	nodes   []string
	// since is the time before which rows may be missing, as an operator has accepted.
	since int64
}

// formShop makes a cluster in which node1 runs a database with rows, node2 Debian's empty one, and node3 has none.
func formShop(t *testing.T, nodes ...string) *shop {
	version, err := pgtest.Version()
	if err != nil {
		t.Skip(err)
	}
	w := form(t, func(o *cluster.Options) { o.Lab.Own = pgtest.Dirs() })
	p := &shop{world: w, version: version, nodes: nodes}
	const create = `pg_createcluster $V main -- --no-sync; `
	done := make(chan error)
	for node, script := range map[string]string{
		"node1": create + "pg_conftool $V main set max_connections 120; " + pgtest.StartPrimary,
		"node2": create + `pg_ctlcluster $V main start`,
		"node3": "",
	} {
		go func() { _, err := p.sh(t.Context(), node, pgtest.Prepare+script); done <- err }()
	}
	for range 3 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	argv := []string{"/proc/1/exe", argRows}
	for _, n := range nodes {
		argv = append(argv, netlab.Addr(w.Index(n), netlab.LinkPublic).String())
	}
	go func() { _, _ = w.Lab.Run(t.Context(), netlab.Client, argv...) }() // without it no row is acknowledged
	return p
}

// sh runs a script on a node, with the version in V, the data directory in D, and "as" for the user postgres.
func (p *shop) sh(ctx context.Context, node, script string) (string, error) {
	return pgtest.Run(ctx, p.Lab, p.version, node, script)
}

func (p *shop) file(keys string) string {
	return clusterFile(p.Nodes, "", "") + fmt.Sprintf(`  db:
    nodes: [%s]
    restarts: 20 in 1m
    resources:
      - {postgresql: %s/main%s}
      - {ip: %s/24, interface: eth0}
`, strings.Join(p.nodes, ", "), p.version, keys, dbAddress)
}

// dbStory is a story of a shop.
type dbStory struct {
	*story
	p                *shop
	primary, standby string
}

// story ends with every node in the set, every acknowledged row on the primary, and never two servers that took writes.
func (p *shop) story(name string, play func(*dbStory)) {
	p.world.story(name, func(x *story) {
		s := &dbStory{story: x, p: p}
		defer func() {
			for _, n := range p.nodes {
				if s.Failed() {
					b, _ := os.ReadFile(pgtest.LogFile(s.Lab, p.version, n))
					s.Logf("PostgreSQL on %s:\n%s", n, b[max(0, len(b)-4000):])
				}
			}
		}()
		s.roles(s.before)
		play(s)
		s.mend()
		s.whole()
		if lost, _ := s.lost(); len(lost) > 0 {
			s.Errorf("acknowledged rows are missing: %v", lost)
		}
		if two := s.noted("two", s.from); len(two) > 0 {
			s.Errorf("two servers took writes: %v", two)
		}
		if len(s.noted("one", 0)) == 0 {
			s.Error("the observer has never seen a server that takes writes")
		}
	})
}

func (s *dbStory) roles(st cluster.Status) {
	s.primary = st.Group("db").Owner
	s.standby = s.p.nodes[(slices.Index(s.p.nodes, s.primary)+1)%len(s.p.nodes)]
}

func (s *dbStory) sh(node, script string) string {
	s.Helper()
	out, err := s.p.sh(s.ctx, node, script)
	s.must(err)
	return out
}

func (s *dbStory) sql(node, sql string) string {
	s.Helper()
	return s.sh(node, `as psql -XAtq shop -c "`+sql+`"`)
}

// answers waits until the primary, which may be restarting, gives an answer.
func (s *dbStory) answers(sql, want string) {
	s.Helper()
	s.until(fmt.Sprintf("%s gives %q", sql, want), func() bool {
		got, err := s.p.sh(s.ctx, s.primary, `as psql -XAtq shop -c "select 1 where not pg_is_in_recovery()" -c "`+sql+`"`)
		return err == nil && got == strings.TrimSpace("1\n"+want)
	})
}

// whole waits until all is well, which it is only with every node in the set, and the client writes.
func (s *dbStory) whole() {
	s.Helper()
	s.awaitIn(settle, "db runs, and every node has all", func(st cluster.Status) bool {
		s.roles(st)
		return s.Missing(st) == "" && s.primary != "" && !has(st, "COPY_BEHIND") && !has(st, "COPY_FIRST")
	})
	s.writes()
}

// writes waits for some rows more.
func (s *dbStory) writes() {
	s.Helper()
	from := check.Now()
	s.until("rows are acknowledged", func() bool { return len(s.noted("row", from)) >= 5 })
}

func (s *dbStory) until(what string, ok func() bool) {
	s.Helper()
	s.must(cluster.Until(s.ctx, settle, func() (string, error) {
		if ok() {
			return "", nil
		}
		return what, nil
	}))
}

// tells waits for an event with all of some words.
func (s *dbStory) tells(words ...string) {
	s.Helper()
	s.until(fmt.Sprintf("an event with %q", words), func() bool {
		return slices.ContainsFunc(strings.Split(s.told(), "\n"), func(line string) bool {
			return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
		})
	})
}

func (s *dbStory) neverTells(word string) {
	s.Helper()
	if strings.Contains(s.told(), word) {
		s.Errorf("an event says %s", word)
	}
}

// lost are the acknowledged rows that the primary has not, of how many.
func (s *dbStory) lost() (lost []string, of int) {
	s.Helper()
	rows, there := s.noted("row", s.p.since), map[string]bool{}
	for _, n := range strings.Fields(s.sql(s.primary, "select n from rows")) {
		there[n] = true
	}
	for _, r := range rows {
		if !there[r.what] {
			lost = append(lost, r.what)
		}
	}
	return lost, len(rows)
}

// outage is the longest time between two acknowledged rows around an action.
func (s *dbStory) outage(action func()) (longest time.Duration) {
	s.Helper()
	from := check.Now()
	s.writes()
	action()
	s.writes()
	rows := s.noted("row", from)
	for i := range rows[1:] {
		longest = max(longest, time.Duration(rows[i+1].at-rows[i].at))
	}
	return longest.Round(time.Millisecond)
}

func (s *dbStory) leaves(node string) {
	s.Helper()
	s.roles(s.await("db runs elsewhere than on "+node, func(st cluster.Status) bool {
		g := st.Group("db")
		return g.State == "running" && g.Owner != node
	}))
}

func (s *dbStory) move() {
	s.picket(s.primary, "group", "move", "db", "--to", s.standby)
	s.leaves(s.primary)
}

func (s *dbStory) crash() {
	s.must(s.Lab.Power(s.ctx, s.primary, false))
	s.leaves(s.primary)
}

func (s *dbStory) started(node string) string {
	return s.sql(node, "select pg_postmaster_start_time()")
}

// block drops the replication of a standby on some of its cards, until the result is called or the node reboots.
func (s *dbStory) block(node string, cards ...string) (heal func()) {
	s.sh(node, `nft add table inet db; nft add chain inet db out '{ type filter hook output priority 0; }'
		nft add rule inet db out oifname '{ `+strings.Join(cards, ", ")+` }' tcp dport 5432 drop`)
	return func() { s.sh(node, "nft delete table inet db") }
}

func (s *dbStory) behind(node string) {
	s.Helper()
	s.await(node+" is out of the set", func(st cluster.Status) bool {
		return slices.ContainsFunc(st.Conditions, func(c cluster.Condition) bool { return c.Code == "COPY_BEHIND" && strings.HasPrefix(c.Text, node) })
	})
}

func setUpShop(s *dbStory) {
	before := s.started("node1")
	s.must(s.Apply(s.ctx, s.p.file("")))
	s.whole()
	if s.primary != "node1" || s.started("node1") != before {
		s.Errorf("the database of node1 was not taken over as it ran: the primary is %s", s.primary)
	}
	password := s.sh("node1", "cut -d: -f5 /etc/postgresql/$V/main/picket.pgpass")
	for _, n := range s.p.nodes {
		got := s.sh(n, `stat -c %a /etc/postgresql/$V/main/picket.pgpass; tail -n 1 /etc/postgresql/$V/main/start.conf; cd $D; ls standby.signal`)
		if want := "600\nmanual\nstandby.signal"; got != want {
			s.Errorf("%s has %q, not %q", n, got, want)
		}
		if len(password) < 20 || strings.Contains(s.told()+s.Logs(1000)+s.sh(n, "cat /var/log/postgresql/*.log"), password) {
			s.Errorf("the password is short, or shown on %s", n)
		}
	}
}

func moveShop(s *dbStory) {
	s.Logf("the client waited %s", s.outage(s.move))
	s.whole()
	s.neverTells("COPY_ANEW")
	s.noFence()
}

// crashShop leaves the primary a write that no standby has: only a rewind brings it back.
func crashShop(s *dbStory) {
	old := s.primary
	s.answers("select lpad(to_hex(timeline_id), 8, '0') = lower(left(pg_walfile_name(pg_current_wal_lsn()), 8)) from pg_control_checkpoint()", "t")
	s.sh(old, `pkill -STOP -f 'walsende[r]'; as psql shop -c 'set synchronous_commit = local' -c 'insert into rows values (-1)'`)
	s.crash()
	s.mend()
	s.tells("COPY_ANEW", old, "pg_rewind")
	s.whole()
	s.neverTells("by a base backup")
	if got := s.sql(old, "select count(*) from rows where n = -1"); got != "0" {
		s.Errorf("%s has kept a row that the primary never had", old)
	}
}

// A running database is taken over, moves, and outlives its machine.
func TestPostgreSQL(t *testing.T) {
	p := formShop(t, "node1", "node2", "node3")
	p.story("set-up", setUpShop)
	p.story("move", moveShop)
	p.story("crash-and-rewind", crashShop)
}

// staleFirst loses every node after the primary has gone on alone, and brings the others back. It returns what db says.
func staleFirst(s *dbStory) cluster.Group {
	s.block(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
	s.behind(s.standby)
	s.writes()
	s.must(s.Lab.StopDaemon(s.ctx, s.standby))
	for _, n := range []string{s.standby, "node3"} {
		s.must(s.Lab.Power(s.ctx, n, false))
	}
	s.must(s.Lab.Power(s.ctx, s.primary, false))
	for _, n := range []string{s.standby, "node3"} {
		s.must(s.Lab.Power(s.ctx, n, true))
		s.must(cluster.Until(s.ctx, act, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
	}
	waits := func(st cluster.Status) bool { return st.Group("db").Reason.Code == "WAITS_FOR_NEWER" }
	s.awaitIn(2*settle, "db is waiting for "+s.primary, waits) // after a power failure a BMC is believed after 90 s
	g := s.stays("db waits", 3*time.Second, waits).Group("db")
	s.Logf("%s", g.Reason.Text)
	if !strings.Contains(g.Reason.Text, "db is waiting for "+s.primary) || s.sql(s.standby, "select pg_is_in_recovery()") != "t" {
		s.Errorf("the stale node does not wait: %+v", g)
	}
	return g
}
