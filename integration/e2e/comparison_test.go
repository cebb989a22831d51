//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/internal/pacemaker"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
)

// inserterScript runs inserterMain in the background.
const inserterScript = "/proc/1/exe " + argInserter + ` "$@" >>/run/acked 2>/dev/null &`

// managedDatabase describes how to operate PostgreSQL on node1 and node2 under one cluster manager.
type managedDatabase struct {
	hosts []string // addresses at which clients look for the primary
	login string   // connection string
	// awaitReady waits until a node could take over, and revive restarts its database after a crash. move
	// performs a switchover.
	awaitReady, revive func(node string)
	move               func(from, to string)
	// timeline, if set, lists the cluster's events since a harness time, which shows the parts of an outage.
	timeline func(since int64) string
}

// ackedRows returns the numbers of the rows that inserterScript has had acknowledged, and the sorted times of
// the acknowledgments.
func (s *scenario) ackedRows() (rows []string, times []time.Time) {
	for line := range strings.Lines(s.readNodeFile(netlab.Client, "/run/acked")) {
		row, at, _ := strings.Cut(strings.TrimSpace(line), " ")
		if ns, err := strconv.ParseInt(at, 10, 64); err == nil {
			rows, times = append(rows, row), append(times, time.Unix(0, ns))
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return rows, times
}

// awaitAckedRows waits until more than ten further rows have been acknowledged.
func (s *scenario) awaitAckedRows() {
	s.Helper()
	before, _ := s.ackedRows()
	s.retryShell(netlab.Client, fmt.Sprintf("[ $(wc -l </run/acked) -gt %d ]", len(before)+10))
}

// comparedEvents lists the events that measureOutages causes.
var comparedEvents = []string{"switchover", "crash", "partition"}

// outageResults holds the measurements of one cluster manager.
type outageResults struct {
	seconds     map[string][]float64 // by event
	acked, lost int
}

func (r outageResults) median(event string) float64 {
	list := slices.Sorted(slices.Values(r.seconds[event]))
	return (list[(len(list)-1)/2] + list[len(list)/2]) / 2
}

// measureOutages measures the longest time without an acknowledged row during a switchover, a crash of the primary's
// machine, and a partition that separates the primary from the other nodes but not from the client.
func (s *scenario) measureOutages(db managedDatabase) outageResults {
	s.Helper()
	result := outageResults{seconds: map[string][]float64{}}
	psql := func(node string) string { return "psql -At -h " + s.publicAddr(node) + " -d '" + db.login + "' -c " }
	first, second := "node1", "node2"
	s.retryShell(netlab.Client, psql(first)+"'select 1'")
	if s.runOn(netlab.Client, "sh", "-c", psql(first)+"'select pg_is_in_recovery()'") != "f\n" {
		first, second = second, first
	}
	s.retryShell(netlab.Client, psql(first)+"'create table if not exists acked (n bigint)'")
	for i, host := range db.hosts {
		s.runOn(netlab.Client, "sh", "-c", inserterScript, "-", host, strconv.Itoa(i*1e9), db.login)
	}
	measure := func(what, to string, fault func()) {
		db.awaitReady(to)
		s.awaitAckedRows()
		_, before := s.ackedRows()
		began := check.Now()
		fault()
		s.retryShell(netlab.Client, "timeout 5 "+psql(to)+"'select pg_is_in_recovery()' | grep -x f")
		s.awaitAckedRows()
		rows, times := s.ackedRows()
		var longest time.Duration
		for i := len(before); i < len(times); i++ {
			longest = max(longest, times[i].Sub(times[i-1]))
		}
		stored := strings.Fields(s.runOn(netlab.Client, "sh", "-c", psql(to)+"'select n from acked'"))
		slices.Sort(stored)
		lost := slices.DeleteFunc(rows, func(row string) bool { _, ok := slices.BinarySearch(stored, row); return ok })
		result.seconds[what], result.acked, result.lost = append(result.seconds[what], longest.Seconds()), len(times), len(lost)
		load := strings.Fields(s.readNodeFile(to, "/proc/loadavg"))[0]
		s.Logf("%s: outage %.2f s, %d acknowledged rows lost so far, load %s", what, longest.Seconds(), len(lost), load)
		if db.timeline != nil {
			s.Logf("events around the %s:\n%s", what, db.timeline(began))
		}
	}
	repair := func(node string) {
		s.must(s.Lab.Heal(s.ctx, "", ""))
		n, err := s.Lab.Node(s.ctx, node)
		if s.must(err); n.Power == "off" {
			s.must(s.Lab.SetPower(s.ctx, node, true))
			db.revive(node)
		}
	}
	for round := 1; ; round++ {
		measure("switchover", second, func() { db.move(first, second) })
		measure("crash", first, func() { s.must(s.Lab.SetPower(s.ctx, second, false)) })
		repair(second)
		measure("partition", second, func() { s.separateFromPeers(first, netlab.Both) })
		if round == suite.repeat {
			return result
		}
		repair(first)
		first, second = second, first
	}
}

// newClusterWithoutPicket starts a three-node lab that does not run picket.
func newClusterWithoutPicket(t *testing.T, options ...func(*netlab.Options)) *testCluster {
	t.Helper()
	stall.LogStallsOnFailure(t)
	nodes := []string{"node1", "node2", "node3"}
	o := netlab.Options{Dir: filepath.Join(t.TempDir(), "lab"), Nodes: nodes, EchoEvery: echoInterval}
	for _, f := range options {
		f(&o)
	}
	lab, err := netlab.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := lab.Close(); err != nil {
			t.Errorf("close the lab: %v", err)
		}
	})
	return &testCluster{Cluster: &cluster.Cluster{Lab: lab, Nodes: nodes}, t: t}
}

// TestCompareClusterManagers measures the outages that a PostgreSQL client sees under each cluster manager,
// -repeat times. It checks only that the client is served again, and that picket loses no row. Use -parallel 1 to
// measure one manager at a time.
func TestCompareClusterManagers(t *testing.T) {
	if os.Getenv("PICKET_PEERS") == "" {
		t.Skip("takes minutes and needs an otherwise idle machine: set PICKET_PEERS")
	}
	requirePrograms(t, "psql", "patroni", "etcd", "corosync", "pacemakerd", "fence_ipmilan", "/usr/lib/ocf/resource.d/heartbeat/pgsqlms")
	peer := func(measure func(*scenario) outageResults) func(*testing.T) outageResults {
		return func(t *testing.T) (r outageResults) {
			t.Parallel()
			newClusterWithoutPicket(t).runStep("outages", func(s *scenario) { r = measure(s) })
			return r
		}
	}
	managers := []comparedManager{
		{name: "picket-fenced", measure: func(t *testing.T) outageResults { return measurePicket(t, true) }},
		{name: "picket-unfenced", measure: func(t *testing.T) outageResults { return measurePicket(t, false) }},
		{name: "patroni-defaults", measure: peer(func(s *scenario) outageResults { return s.measurePatroni(patroniDefaultTiming) })},
		{name: "patroni-least", measure: peer(func(s *scenario) outageResults { return s.measurePatroni(patroniMinimumTiming) })},
		{name: "pacemaker", measure: peer((*scenario).measurePacemaker)},
	}
	t.Cleanup(func() { t.Log(formatComparison(managers)) })
	for i, m := range managers {
		t.Run(m.name, func(t *testing.T) { managers[i].outageResults = m.measure(t) })
	}
}

// patroniMinimumTiming holds the lowest values that Patroni supports.
const patroniMinimumTiming = "ttl: 20, loop_wait: 1, retry_timeout: 3"

type comparedManager struct {
	name    string
	measure func(*testing.T) outageResults
	outageResults
}

// formatComparison lists the results of the managers that were measured, and the ratios of the others' medians to picket's.
func formatComparison(managers []comparedManager) string {
	managers = slices.DeleteFunc(slices.Clone(managers), func(m comparedManager) bool { return m.seconds == nil })
	var b strings.Builder
	for _, m := range managers {
		fmt.Fprintf(&b, "\n%s: %d of %d acknowledged rows lost", m.name, m.lost, m.acked)
		for _, event := range comparedEvents {
			fmt.Fprintf(&b, "\n  %-10s median %5.2f s of %.2f", event, m.median(event), m.seconds[event])
			for _, base := range managers {
				if strings.HasPrefix(base.name, "picket") && !strings.HasPrefix(m.name, "picket") {
					fmt.Fprintf(&b, ", %.1f x %s", m.median(event)/base.median(event), base.name)
				}
			}
		}
	}
	return b.String()
}

// measurePicket measures picket with its default timing, either with fence devices or with "proof: replication".
func measurePicket(t *testing.T, fenced bool) (r outageResults) {
	db := newDBClusterWith(t, func(o *cluster.Options) { o.Lab.Privileged = true }, "node1", "node2") // for the address deadline
	file := db.unfencedConfigFile()
	if fenced {
		file = db.configFile("")
	}
	db.runDBScenario("set-up", func(s *dbScenario) { s.applyConfig(strings.Replace(file, tolerantTiming, "default", 1)) })
	db.runStep("outages", func(s *scenario) {
		r = s.measureOutages(managedDatabase{
			hosts:      []string{dbAddress},
			login:      "user=shop password=shop",
			awaitReady: func(string) { (&dbScenario{scenario: s, db: db}).awaitInSync() },
			move:       func(_, to string) { s.runPicket("node3", "group", "move", "db", "--to", to) },
			revive:     func(string) { s.healFaults() },
			timeline: func(since int64) string {
				return (&scenario{Cluster: s.Cluster, ctx: s.ctx, startedAt: since}).eventLog()
			},
		})
		if r.lost > 0 {
			s.Errorf("%d acknowledged rows were lost", r.lost)
		}
	})
	return r
}

// measurePatroni measures Patroni without a virtual IP. The clients try both nodes continuously, which is at
// least as fast as any proxy.
func (s *scenario) measurePatroni(times string) outageResults {
	s.startPatroniCluster(times)
	return s.measureOutages(managedDatabase{
		hosts:      []string{s.publicAddr("node1"), s.publicAddr("node2")},
		login:      "user=postgres",
		awaitReady: func(n string) { s.retryShell(n, "curl -sf http://127.0.0.1:8008/synchronous") },
		move:       s.patroniSwitchover,
		revive:     func(n string) { s.retryShell(n, startPatroni) },
	})
}

// pafCIB configures a Pacemaker cluster with the PAF agent pgsqlms. It raises load-threshold so that Pacemaker
// does not throttle itself because of the load on the host, which all nodes share.
const pafCIB = `<configuration>
  <crm_config>
    <cluster_property_set id="options">
      <nvpair id="action" name="stonith-action" value="off"/><nvpair id="load" name="load-threshold" value="10000%%"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    <clone id="db">
      <meta_attributes id="db-meta">
        <nvpair id="promotable" name="promotable" value="true"/><nvpair id="notify" name="notify" value="true"/>
      </meta_attributes>
      <primitive id="pg" class="ocf" provider="heartbeat" type="pgsqlms">
        <instance_attributes id="pg-params">
          <nvpair id="bindir" name="bindir" value="/etc/picket/bin"/>
          <nvpair id="pgdata" name="pgdata" value="/etc/picket/data"/>
          <nvpair id="pghost" name="pghost" value="/run"/>
        </instance_attributes>
        <operations>
          <op id="pg-primary" name="monitor" interval="15s" timeout="10s" role="Promoted"/>
          <op id="pg-standby" name="monitor" interval="16s" timeout="10s" role="Unpromoted"/>
        </operations>
      </primitive>
    </clone>
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-params">
        <nvpair id="address-ip" name="ip" value="` + cluster.VIP + `"/><nvpair id="address-bits" name="cidr_netmask" value="24"/>
      </instance_attributes>
      <operations><op id="address-monitor" name="monitor" interval="10s"/></operations>
    </primitive>
%s  </resources>
  <constraints>
    <rsc_location id="third" rsc="db" node="node3" score="-INFINITY" resource-discovery="never"/>
    <rsc_colocation id="with" rsc="address" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>
    <rsc_order id="up" first="db" first-action="promote" then="address" then-action="start" symmetrical="false"/>
    <rsc_order id="down" first="db" first-action="demote" then="address" then-action="stop" symmetrical="false"/>
  </constraints>
  <op_defaults><meta_attributes id="times"><nvpair id="timeout" name="timeout" value="60s"/></meta_attributes></op_defaults>
</configuration>`

const (
	// pafPrograms maps the user postgres to uid 0, the only one on a node, so that the agent can switch to it.
	// It also wraps PostgreSQL's programs so that they see themselves as another user.
	pafPrograms = `sed -E 's/^(postgres:x):[0-9]+:[0-9]+/\1:0:0/' /etc/passwd | sort -t: -k3,3n -k1,1 >/tmp/passwd
echo server:x:999:999::/:/bin/sh >>/tmp/passwd
mv /tmp/passwd /etc/passwd
mkdir -p /etc/picket/bin
for p in $(ls -d /usr/lib/postgresql/*/bin | tail -n 1)/*; do
	case ${p##*/} in
	initdb | pg_ctl | postgres) printf '#!/bin/sh\nexec unshare --map-user=999 --map-group=999 %s "$@"\n' $p >/etc/picket/bin/${p##*/}
		chmod +x /etc/picket/bin/${p##*/};;
	*) ln -sf $p /etc/picket/bin;;
	esac
done
`
	pafPrimary = `cd /etc/picket
bin/initdb -N -U postgres data
printf 'host all all all trust\nhost replication all all trust\n' >>data/pg_hba.conf
printf "listen_addresses = '*'\nunix_socket_directories = '/run'\ndynamic_shared_memory_type = mmap\n" >>data/postgresql.conf
echo "primary_conninfo = 'host=192.168.60.12 user=postgres application_name=node1'" >>data/postgresql.conf
bin/pg_ctl -D data -l data.log start`
	pafStandby = `cd /etc/picket
case $(hostname) in node1) other=192.168.60.12;; *) other=192.168.60.11;; esac
rm -rf data
bin/pg_basebackup -N -c fast -h $other -U postgres -D data
echo "primary_conninfo = 'host=$other user=postgres application_name=$(hostname)'" >>data/postgresql.conf
touch data/standby.signal`
)

func (s *scenario) measurePacemaker() outageResults {
	s.runOn("node1", "sh", "-ec", pafPrograms+pafPrimary)
	s.runOn("node2", "sh", "-ec", pafPrograms+pafStandby)
	s.runOn("node1", "sh", "-ec", "cd /etc/picket; bin/pg_ctl -D data stop")
	s.must(pacemaker.Start(s.ctx, s.Cluster, pacemaker.DefaultTotem, pafCIB,
		"crm_resource --locate --resource address | grep 'on: node'"))
	return s.measureOutages(managedDatabase{
		hosts: []string{cluster.VIP},
		login: "user=postgres",
		awaitReady: func(n string) {
			s.retryShell("node3", "crm_resource --wait && crm_attribute -q -G -N "+n+" -n master-pg | grep -x 1000")
		},
		move: func(_, to string) {
			s.runOn("node3", "sh", "-ec", "crm_resource --move --promoted -r db -N "+to+"; crm_resource --wait; crm_resource --clear -r db")
		},
		revive: func(n string) { s.retryShell(n, "set -e\n"+pafPrograms+pafStandby+"\n"+pacemaker.StartScript) },
	})
}
