//go:build integration && slow

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/internal/pacemaker"
)

// debianCIB configures an OCF agent to run Debian's PostgreSQL cluster on node1 and node2, as the manuals of
// pgsql and pgsqlms describe.
const debianCIB = `<configuration>
  <crm_config>
    <cluster_property_set id="options">
      <nvpair id="name" name="cluster-name" value="demo"/>
      <nvpair id="action" name="stonith-action" value="off"/><nvpair id="load" name="load-threshold" value="10000%%"/>
    </cluster_property_set>
  </crm_config>
  <nodes/>
  <resources>
    <clone id="copies">
      <meta_attributes id="db-meta">
        <nvpair id="promotable" name="promotable" value="true"/><nvpair id="notify" name="notify" value="true"/>
        <nvpair id="two" name="clone-max" value="2"/>
      </meta_attributes>
      <primitive id="db" class="ocf" provider="heartbeat" type="AGENT">
        <instance_attributes id="pg-params">PARAMS</instance_attributes>
        <operations>
          <op id="pg-primary" name="monitor" interval="3s" role="Promoted"/>
          <op id="pg-standby" name="monitor" interval="4s" role="Unpromoted"/>
        </operations>
      </primitive>
    </clone>
    <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="address-params">
        <nvpair id="address-ip" name="ip" value="` + dbAddress + `"/><nvpair id="address-bits" name="cidr_netmask" value="24"/>
        <nvpair id="address-nic" name="nic" value="eth0"/>
      </instance_attributes>
      <operations><op id="address-monitor" name="monitor" interval="10s"/></operations>
    </primitive>
%s  </resources>
  <constraints>
    <rsc_location id="third" rsc="copies" node="node3" score="-INFINITY" resource-discovery="never"/>
    <rsc_colocation id="with" rsc="address" with-rsc="copies" with-rsc-role="Promoted" score="INFINITY"/>
    <rsc_order id="up" first="copies" first-action="promote" then="address" then-action="start" symmetrical="false"/>
    <rsc_order id="down" first="copies" first-action="demote" then="address" then-action="stop" symmetrical="false"/>
  </constraints>
  <op_defaults><meta_attributes id="times"><nvpair id="timeout" name="timeout" value="60s"/></meta_attributes></op_defaults>
</configuration>`

// TestPostgreSQLFromPacemaker migrates a database from Pacemaker to picket with the steps that the import
// prints, while a client writes to it.
func TestPostgreSQLFromPacemaker(t *testing.T) {
	t.Parallel()
	for _, agent := range []struct{ name, params, prepare string }{
		{
			"pgsqlms", "bindir=/usr/lib/postgresql/$V/bin pgdata=/etc/postgresql/$V/main datadir=/var/lib/postgresql/$V/main pghost=/var/run/postgresql",
			`echo "primary_conninfo = 'host=` + dbAddress + ` application_name=$(uname -n)'" >>/etc/postgresql/$V/main/postgresql.conf`,
		},
		{
			"pgsql", "pgctl=/usr/lib/postgresql/$V/bin/pg_ctl pgdata=/var/lib/postgresql/$V/main config=/etc/postgresql/$V/main/postgresql.conf " +
				"socketdir=/var/run/postgresql tmpdir=/var/lib/postgresql/tmp logfile=/var/log/postgresql/postgresql-$V-main.log " +
				"rep_mode=sync node_list=node1,node2 restore_command=false master_ip=" + dbAddress,
			// The agent's command for setting a score exits with 105 under Debian 12's Pacemaker, so substitute
			// the older command.
			`f=/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs; sed 's/crm_attribute -p /crm_master -l reboot /' $f >/tmp/funcs; mount --bind /tmp/funcs $f`,
		},
	} {
		t.Run(agent.name, func(t *testing.T) {
			requirePrograms(t, "corosync", "pacemakerd", "fence_ipmilan", "/usr/lib/ocf/resource.d/heartbeat/"+agent.name)
			db := newDBCluster(t, "node1", "node2")
			params := regexp.MustCompile(`(\w+)=(\S+)`).ReplaceAllString(agent.params, `<nvpair id="pg-$1" name="$1" value="$2"/>`)
			params = strings.NewReplacer("$V", db.version, ",", " ").Replace(params)
			db.runDBScenario("handed-over", func(s *dbScenario) {
				s.runUnderPacemaker(strings.NewReplacer("AGENT", agent.name, "PARAMS", params).Replace(debianCIB), agent.prepare)
				s.migrateToPicket()
			})
			db.runDBScenario("move", testDBSwitchover)
			db.runDBScenario("crash-and-rewind", testDBCrashAndRewind)
		})
	}
}

// runUnderPacemaker sets up node2 as a standby manually and puts both servers under Pacemaker's control. The
// script prepare runs on both nodes first.
func (s *dbScenario) runUnderPacemaker(cib, prepare string) {
	const access = `printf 'host replication postgres %s\n' "$(uname -n) reject" '` + dbAddress + `/32 reject' 'samenet trust' >>/etc/postgresql/$V/main/pg_hba.conf; `
	s.runScript("node1", access+"pg_ctlcluster $V main reload")
	s.runScript("node2", access+`pg_ctlcluster $V main stop; rm -r $D; as pg_basebackup -N -c fast -h node1 -D $D; as touch $D/standby.signal
		pg_conftool $V main set listen_addresses '*'; pg_conftool $V main set max_connections 120; pg_conftool $V main set wal_log_hints on
		echo 'host shop shop 192.168.60.0/24 scram-sha-256' >>/etc/postgresql/$V/main/pg_hba.conf; `+prepare)
	s.runScript("node1", "pg_ctlcluster $V main stop; "+prepare)
	s.must(pacemaker.Start(s.ctx, s.Cluster, pacemaker.TolerantTotem, cib, "crm_resource --locate --resource address | grep 'on: node1'"))
	s.retryShell("node3", "crm_attribute -q -G -N node2 -n master-db -l reboot | grep -x 100 || crm_attribute -q -G -N node2 -n master-db | grep -x 1000")
	s.awaitWrites()
}

// migrateToPicket follows exactly the instructions that the import prints, and checks that picket adopts the
// primary without restarting it.
func (s *dbScenario) migrateToPicket() {
	before := s.serverStartTime("node1")
	out := s.importRunningPacemaker()
	requireInstruction := func(words string) {
		s.Helper()
		if !strings.Contains(strings.Join(strings.Fields(out.Stderr), " "), words) {
			s.Fatalf("the import does not say %q", words)
		}
	}
	// Use only the imported groups, because the lab needs its own group and timing.
	_, groups, _ := strings.Cut(out.Stdout, "\ngroups:\n")
	// The scenarios that follow write with one node.
	file := clusterFile(s.Nodes, "", "") + strings.ReplaceAll(groups, "min_standbys: 1", "min_standbys: 0")
	dry, err := s.Lab.RunInput(s.ctx, []byte(file), "node1", "picket", "apply", "--dry-run", "-")
	if s.must(err); dry.Code != 0 {
		s.Fatalf("the dry run ends with %d: %s%s", dry.Code, dry.Stdout, dry.Stderr)
	}
	s.Log(dry.Stdout, dry.Stderr)
	s.Logf("the client waited %s", s.measureOutage(func() {
		const maintenance = "crm_attribute --name maintenance-mode --update true"
		requireInstruction(maintenance)
		s.runOn("node1", "sh", "-c", maintenance)
		requireInstruction("systemctl disable --now pacemaker corosync")
		for _, n := range s.Nodes { // Imitate stopping the two systemd units. Each node has its own PID namespace.
			s.runScript(n, `for p in pacemakerd corosync; do pid=$(pidof $p); kill $pid; while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.1; done; done`)
		}
		requireInstruction("remove primary_conninfo, synchronous_standby_names and the lines that end in 'added by pgsql RA' from postgresql.conf")
		for _, n := range s.db.dbNodes {
			s.runScript(n, `sed -i -E '/added by pgsql RA$|^primary_conninfo|^synchronous_standby_names/d' /etc/postgresql/$V/main/postgresql.conf`)
		}
		s.applyConfig(file)
		s.awaitInSync()
	}))
	if s.primary != "node1" || s.serverStartTime("node1") != before {
		s.Errorf("the primary was not taken over as it ran: it is on %s", s.primary)
	}
	s.assertNoEvent("COPY_ANEW")
	s.assertNoFencing()
}
