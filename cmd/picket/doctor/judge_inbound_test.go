package doctor

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestOnlyArrivedPacketsAreOK gives every result to every kind of test.
func TestOnlyArrivedPacketsAreOK(t *testing.T) {
	addPort := func(purpose string) func(*Facts, control.PacketResult) {
		return func(f *Facts, r control.PacketResult) {
			older := control.PacketResult{From: "node3", Result: control.PacketUntested}
			f.Inbound.Ports = append(f.Inbound.Ports, control.PortTest{Purpose: purpose, PacketResult: older}, control.PortTest{Purpose: purpose, PacketResult: r})
		}
	}
	addVIP := func(strict bool) func(*Facts, control.PacketResult) {
		return func(f *Facts, r control.PacketResult) {
			f.Inbound.ReversePaths = []control.ReversePathTest{{Interface: "svc0", ReplyInterface: "eth0", Strict: strict, PacketResult: r}}
		}
	}
	results := []string{control.PacketArrived, control.PacketRefused, control.PacketBlocked, control.PacketUntested, "of a later version"}
	for _, c := range []struct {
		check string
		set   func(*Facts, control.PacketResult)
		want  []Level
	}{
		{"firewall", func(f *Facts, r control.PacketResult) { f.Inbound.Ports[0].PacketResult = r }, []Level{OK, Bad, Bad, Skipped, Skipped}},
		{"firewall", addPort(control.PortService), []Level{OK, Skipped, Warn, Skipped, Skipped}},
		{"firewall", func(f *Facts, r control.PacketResult) {
			f.Status.Groups = []control.GroupStatus{{Name: "web", Owner: "node1"}}
			f.Inbound.Ports = append(f.Inbound.Ports, control.PortTest{Purpose: control.PortService, Subject: "web", PacketResult: r})
		}, []Level{OK, Warn, Warn, Skipped, Skipped}},
		{"health-endpoint", func(f *Facts, r control.PacketResult) { // on the heartbeat link, while the first link is open
			f.Inbound.Ports = append(f.Inbound.Ports, control.PortTest{Purpose: control.PortHealth, Addr: "10.10.10.11", PacketResult: r},
				control.PortTest{Purpose: control.PortHealth, Addr: "192.168.60.11", PacketResult: control.PacketResult{Result: control.PacketArrived}})
		}, []Level{OK, Skipped, Skipped, Skipped, Skipped}},
		{"health-endpoint", addPort(control.PortHealth), []Level{OK, Warn, Warn, Skipped, Skipped}},
		{"remote-clients", addVIP(false), []Level{OK, Skipped, Warn, Skipped, Skipped}},
		{"remote-clients", addVIP(true), []Level{OK, Warn, Warn, Warn, Warn}},
		{"remote-clients", func(f *Facts, r control.PacketResult) { // Without a default route, only the virtual IP's own subnet has clients.
			f.Inbound.ReversePaths = []control.ReversePathTest{{Interface: "vip0", SubnetInterface: "eth0", PacketResult: r}}
		}, []Level{Warn, Warn, Warn, Warn, Warn}},
	} {
		expect := func(want Level, change func(*Facts)) {
			f := healthyFacts()
			f.Daemon.HealthEndpoint = &control.LocalHealthEndpoint{Addr: "0.0.0.0:6943"}
			change(&f)
			got := Report{Findings: findingsOf(f, c.check)}
			if got.Worst() != want {
				t.Errorf("%+v: got %+v, want %s", f.Inbound, got.Findings, want)
			}
		}
		for i, result := range results {
			expect(c.want[i], func(f *Facts) { c.set(f, control.PacketResult{From: "node2", Result: result}) })
		}
		expect(Skipped, func(f *Facts) { f.Inbound, f.NoInbound = control.Inbound{}, "an older daemon" })
	}
}

func TestFirewallCommands(t *testing.T) {
	for command, want := range map[string]string{
		firewalldCommand: "firewall-cmd --permanent --add-port=6940/tcp --add-port=6940/udp",
		ufwCommand:       "ufw allow 6940/tcp && ufw allow 6940/udp",
	} {
		f := healthyFacts()
		f.FirewallCommand, f.Inbound.Ports[0].Result = command, control.PacketBlocked
		got := findingsOf(f, "firewall")[0].Mend
		f.Inbound.Ports = nil
		alone := findingsOf(f, "firewall")[0].Mend
		if !strings.HasSuffix(got, want) || !strings.HasSuffix(alone, want) {
			t.Errorf("got %q, and %q without other nodes, want %q", got, alone, want)
		}
	}
}

// TestJoinedBehindFirewall checks that a node which no leader has reached does not take the cluster to be empty.
func TestJoinedBehindFirewall(t *testing.T) {
	f := healthyFacts()
	f.Status.Quorum, f.Fence = control.Quorum{}, nil
	for check, want := range map[string]Level{"quorum": Bad, "fence-devices": Skipped} {
		got := findingsOf(f, check)
		if len(got) != 1 || got[0].Level != want || !strings.Contains(got[0].Text, "has not received") {
			t.Errorf("%s: got %+v, want %s because the state is missing", check, got, want)
		}
	}
}
