//go:build integration && slow

package postgresql

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// newNetworkedPair returns a pair with links in a public and a heartbeat network, on machines that also have a management network.
// Neither server has been started. script runs in the parent of their configuration directories.
func newNetworkedPair(t *testing.T, script string) *testPair {
	p := newPair(t)
	if p == nil {
		return nil
	}
	p.sh(`ip link add net0 type veth peer name net1; ip link set net0 up; ip link set net1 up
		for net in 192.168.60 10.10.10 10.20.30; do
			for host in 11 12 99; do ip address add $net.$host/24 dev net0; done
			ip route replace local $net.11 dev net0 table local src $net.12
		done
		cd /etc/postgresql/$V; sed -i /^listen_addresses/d ?/postgresql.conf; ` + script)
	for i, host := range []string{"11", "12"} {
		p.view.Nodes[i].Addrs = []netip.Addr{netip.MustParseAddr("10.10.10." + host), netip.MustParseAddr("192.168.60." + host)}
	}
	return p
}

// login reports how a login as postgres without a password ends, from the client .99 of the same network.
func (p *testPair) login(host string) string {
	conf, err := pgconn.ParseConfig("user=postgres password=wrong sslmode=disable host=" + host)
	p.must(err)
	conf.DialFunc = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host[:strings.LastIndex(host, ".")] + ".99")}}).DialContext
	c, err := pgconn.ConnectConfig(p.ctx(), conf)
	if err == nil {
		p.must(c.Close(p.ctx()))
		return "admitted"
	}
	return map[string]string{"": "closed", "28000": "rejected", "28P01": "needs a password"}[sqlState(err)]
}

func (p *testPair) awaitLogins(want map[string]string) {
	p.Helper()
	for host, result := range want {
		p.tendUntil("a login at "+host+" ends with: "+result, func() bool { return p.login(host) == result })
	}
}

func (p *testPair) setVirtualIPs(list string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.view.VirtualIPs = prefixes(list)
}

// TestChosenAddressesAreKept starts from a server that is protected only by its listen_addresses.
func TestChosenAddressesAreKept(t *testing.T) {
	p := newNetworkedPair(t, `echo 'host all all 0.0.0.0/0 trust' >>a/pg_hba.conf`)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	if o := a.db.Examine(p.ctx()); o == nil || !o.Unsafe || !strings.Contains(o.Text, "without a password") {
		t.Errorf("a server that trusts everybody, but listens on no network, is not refused: %+v", o)
	}
	p.sh(`echo "listen_addresses = '192.168.60.11'" >>/var/lib/postgresql/$V/a/` + autoConfFile)
	if o := a.db.Examine(p.ctx()); o != nil && o.Unsafe {
		t.Errorf("Examine: %+v", o)
	}
	p.setVirtualIPs("192.168.60.201/24")
	p.start(0)

	t.Log("the server serves a virtual IP that was absent at its start, and the standby its own address in the chosen network")
	p.sh("ip address add 192.168.60.201/24 dev net0")
	p.awaitLogins(map[string]string{
		"192.168.60.11": "admitted", "192.168.60.12": "admitted", "192.168.60.201": "admitted",
		"10.10.10.11": "closed", "10.10.10.12": "closed", "10.20.30.11": "closed", "10.20.30.12": "closed",
	})

	t.Log("a virtual IP outside the chosen network stays closed, even after a restart")
	p.sh("ip address add 10.20.30.200/24 dev net0")
	const exposed = "192.168.60.201/24 10.20.30.200/24"
	if got := a.db.ForecastListening(p.ctx(), prefixes(exposed)); fmt.Sprint(got.Closed, got.Unbound) != "[10.20.30.200] []" {
		t.Errorf("the forecast is %+v", got)
	}
	p.setVirtualIPs(exposed)
	a.tend()
	a.restart()
	p.awaitLogins(map[string]string{"192.168.60.201": "admitted", "10.20.30.200": "closed"})
	if got := a.condition(reason.DatabaseNotListening); !strings.Contains(got, "10.20.30.200") {
		t.Errorf("the condition is %q", got)
	}
	p.setVirtualIPs("192.168.60.201/24")

	t.Log("with passwords, the heartbeat network carries replication and nothing else")
	p.sh(`sed -i 's,/0 trust,/0 scram-sha-256,' /etc/postgresql/$V/a/pg_hba.conf`)
	a.restart()
	p.awaitLogins(map[string]string{
		"192.168.60.11": "needs a password", "10.10.10.11": "rejected", "10.10.10.12": "rejected", "10.20.30.11": "closed",
	})
	if got := a.sql("select client_addr from pg_stat_replication"); got != "10.10.10.12" {
		t.Errorf("the standby connects from %s", got)
	}

	t.Log("a standby that lacks an address attracts no readers")
	p.setVirtualIPs("192.168.60.201/24 192.168.60.209/24")
	b.db.listener.unboundSince, b.db.standby.link.requestedAt = time.Now().Add(-time.Hour), time.Now().Add(time.Hour) // This postpones the restart.
	b.db.standby.link.request.stop()
	b.db.standby.link.request = nil
	if c := b.tend(); !c.RefusesClients || !strings.Contains(c.Why, "does not listen on 192.168.60.209") {
		t.Errorf("%+v", c)
	}

	t.Log("a primary that lacks a further virtual IP is reported, and awaits a restart without failing")
	p.must(b.db.Halt(p.ctx())) // It would bind the addresses, because the nodes share one network namespace.
	p.updatePeer("b", func(x *resources.Peer) { x.Up = false })
	p.sh("ip address add 192.168.60.202/24 dev net0")
	p.setVirtualIPs("192.168.60.201/24 192.168.60.202/24")
	a.tend()
	p.must(a.db.Monitor(p.ctx()))
	a.db.listener.unboundSince = time.Now().Add(-time.Hour)
	if got := a.condition(reason.DatabaseNotListening); !strings.Contains(got, "192.168.60.202") {
		t.Errorf("the condition is %q", got)
	}
	p.setVirtualIPs("192.168.60.202/24")
	a.tend()
	p.must(a.db.Monitor(p.ctx()))
	if got := a.db.ForecastListening(p.ctx(), prefixes("192.168.60.202/24")); fmt.Sprint(got.Closed, got.Unbound) != "[] [192.168.60.202]" {
		t.Errorf("the forecast is %+v", got)
	}
	p.tendUntil("the primary awaits a restart", func() bool { return fmt.Sprint(a.db.AddressesAwaitingRestart(p.ctx())) == "[192.168.60.202]" })
	p.must(a.db.Stop(p.ctx()))
	p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
	p.must(a.db.Monitor(p.ctx()))
	if got := a.db.AddressesAwaitingRestart(p.ctx()); len(got) > 0 {
		t.Errorf("after the restart, %v await another one", got)
	}
	p.awaitLogins(map[string]string{"192.168.60.202": "needs a password", "192.168.60.201": "closed"})
}

// TestStandbyOnAllNetworksGetsNarrowRules checks that copying a rule does not widen its reach.
func TestStandbyOnAllNetworksGetsNarrowRules(t *testing.T) {
	p := newNetworkedPair(t, `echo 'host all all 0.0.0.0/0 trust' >>a/pg_hba.conf
		echo "listen_addresses = '192.168.60.11'" >>a/postgresql.conf; echo "listen_addresses = '::'" >>b/postgresql.conf`).start(0)
	if p == nil {
		return
	}
	if got := p.b.sql("select address, netmask from pg_hba_file_rules where auth_method = 'trust' and type = 'host'"); got != "192.168.60.0 255.255.255.0" {
		t.Errorf("the standby trusts %q", got)
	}
}

// TestUpgradeKeepsAllAddresses gives a node the files of version 0.4, which made every server listen on all addresses.
func TestUpgradeKeepsAllAddresses(t *testing.T) {
	p := newNetworkedPair(t, `echo 'host all all 0.0.0.0/0 scram-sha-256' >>a/pg_hba.conf`)
	if p == nil {
		return
	}
	a := p.a
	p.view.Format, p.view.Nodes = state.RulePrivateReplication.Format()-1, slices.Delete(p.view.Nodes, 1, 2)
	a.tend()
	p.must(a.db.makePicketDir())
	p.must(os.WriteFile(a.db.picketDir+"/"+confFile, []byte(formatConfFile(settings{listenParameter: "*"})), 0o644))
	p.updatePeer("a", func(x *resources.Peer) { x.Complete = true })
	a.promote()
	restart := func() {
		p.must(a.db.Stop(p.ctx()))
		p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
	}
	restart()
	p.awaitLogins(map[string]string{"10.20.30.11": "needs a password", "10.10.10.11": "needs a password"})
	if got := a.condition(reason.DatabaseListensEverywhere); got != "" {
		t.Errorf("before the upgrade is final: %s", got)
	}
	p.mu.Lock()
	p.view.Format = state.Format
	p.mu.Unlock()
	if a.condition(reason.DatabaseListensEverywhere) == "" {
		t.Error("the exposure is not reported")
	}
	p.declare(declaredSettings{Parameters: settings{listenParameter: "localhost"}})
	if got := a.condition(reason.DatabaseListensEverywhere); got != "" {
		t.Errorf("after the addresses have been declared: %s", got)
	}
	restart()
	p.awaitLogins(map[string]string{"10.20.30.11": "closed", "192.168.60.11": "needs a password"})
}
