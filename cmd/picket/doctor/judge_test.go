package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/internal/config"
)

// healthyFacts returns the facts of a healthy node in a three-node cluster.
func healthyFacts() Facts {
	now := time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC)
	path := func(peer, iface, addr string) control.LocalPath {
		return control.LocalPath{Peer: peer, Interface: iface, State: "up", AgeMS: 20, PeerInterface: iface, PeerAddr: addr, Back: "up", MTU: 1500}
	}
	node := func(name string) control.NodeStatus {
		return control.NodeStatus{Name: name, State: "online", Version: "v1"}
	}
	connected := func(peer, iface string) TCPFacts {
		return TCPFacts{Peer: peer, Interface: iface, RoundTrip: 200 * time.Microsecond, MTU: ping.PathMTU{Bytes: 1500}}
	}
	admitted := func(peer, iface string) control.PortTest {
		return control.PortTest{Purpose: control.PortCluster, Subject: iface, PacketResult: control.PacketResult{From: peer, Result: control.PacketArrived}}
	}
	fence := func(n, host string) FenceFacts {
		return FenceFacts{Node: n, Owns: true, Held: []string{"db"}, Devices: []FenceDevice{{ID: "ipmi-1", Host: host, State: "ok"}}}
	}
	return Facts{
		Now:  now,
		Port: 6940,
		UUID: true,
		Daemon: &control.Local{
			Node:      "node1",
			Version:   "v1",
			PID:       7,
			UUID:      true,
			CertFrom:  now.Add(-time.Hour),
			CertUntil: now.Add(3 * 365 * 24 * time.Hour),
			Sockets:   []control.LocalSocket{{Interface: "eth0", Open: true, MTU: 1500}, {Interface: "eth1", Open: true, MTU: 1500}},
			Paths:     []control.LocalPath{path("node2", "eth0", "192.168.60.12"), path("node2", "eth1", "10.10.10.12"), path("node3", "eth0", "192.168.60.13")},
			Peers:     []control.LocalPeer{{Name: "node2", Answered: true, OffsetMS: 12, ErrorMS: 2}, {Name: "node3", Answered: true, OffsetMS: -40, ErrorMS: 30}},
			Dropped:   map[string]uint64{"unverified": 3},
			Realtime:  control.LocalRealtime{Wanted: true, Threads: 9, Urgent: 9, Locked: true},
			Watchdog: control.LocalWatchdog{
				Configured: true,
				Wanted:     true,
				Device:     "/dev/watchdog0",
				Identity:   "iTCO_wdt",
				Open:       true,
				Mode:       "granted",
				AskedMS:    5000,
				TimeoutMS:  5000,
				LongestMS:  6000,
				MeasuredMS: 5100,
				BoundMS:    14014,
				FedMS:      400,
				Feeds:      9,
				Doubts:     []string{},
			},
		},
		Watchdog: WatchdogFacts{Name: "auto", Devices: []watchdog.Candidate{{Path: "/dev/watchdog0", Identity: "iTCO_wdt", Holders: []watchdog.Process{{PID: 7, Name: "picket"}}}}},
		Status:   &control.Status{Source: control.SourceLeader, Quorum: control.Quorum{Voters: 3, Reachable: 3, OK: true}, Nodes: []control.NodeStatus{node("node1"), node("node2"), node("node3")}},
		Links: []LinkFacts{
			{Interface: "eth0", Prefix: netip.MustParsePrefix("192.168.60.11/24"), There: true, Up: true, Carrier: true, MTU: 1500, RPFilter: 1, RxDelay: 3},
			{Interface: "eth1", Prefix: netip.MustParsePrefix("10.10.10.11/24"), There: true, Up: true, Carrier: true, MTU: 1500, RPFilter: 1, RxDelay: -1}},
		Service: []ServiceNIC{
			{"svc0", linkmon.Manager{Program: linkmon.Networkd, File: "/etc/10-eth0.network", Keeps: true}},
		},
		TCP:     []TCPFacts{connected("node2", "eth0"), connected("node2", "eth1"), connected("node3", "eth0")},
		Clock:   &ClockFacts{Synchronised: true, MaxError: 20 * time.Millisecond},
		Inbound: control.Inbound{Ports: []control.PortTest{admitted("node2", "eth0"), admitted("node2", "eth1"), admitted("node3", "eth0")}},
		Unit: UnitFacts{Props: map[string]string{"LoadState": "loaded", "UnitFileState": "enabled", "KillMode": "process", "Restart": "always",
			"OOMScoreAdjust": "-1000", "NoNewPrivileges": "no", "Delegate": "yes", "OOMPolicy": "continue", "LimitMEMLOCK": "infinity", "NeedDaemonReload": "no"}},
		Sleep: SleepFacts{Can: true},
		Disk:  &DiskFacts{Path: "/var/lib/picket", Kind: "ext4", Free: 20 << 30, Fsync: []time.Duration{time.Millisecond, 2 * time.Millisecond, 9 * time.Millisecond}},
		Fence: []FenceFacts{fence("node1", "10.20.30.101"), fence("node2", "10.20.30.102"), fence("node3", "10.20.30.103")},
	}
}

// TestHealthyNode checks that every check produces exactly one OK finding for a healthy node.
func TestHealthyNode(t *testing.T) {
	var got []string
	for _, f := range EvaluateFacts(healthyFacts()) {
		got = append(got, f.Check)
		if f.Level != OK || f.Mend != "" || f.Text == "" {
			t.Errorf("a healthy node has the finding %+v, want OK with a text and no remedy", f)
		}
	}
	var want []string
	for _, c := range checks {
		want = append(want, c.name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got findings from the checks:\n%v\nwant:\n%v", got, want)
	}
}

// TestJudge introduces one fault at a time. It checks that the expected check reports the fault with the right
// level, subject and a remedy, and that no other check complains.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name    string
		breaks  func(*Facts)
		want    string // "CHECK LEVEL SUBJECT"
		text    string // substring of Finding.Text
		several bool   // other checks may also report problems
	}{
		{"no daemon", func(f *Facts) { f.Daemon, f.Status, f.NoDaemon, f.NoFence = nil, nil, "no such file", needsDaemonText }, "daemon bad ", "no such file", true},
		{"node file", func(f *Facts) { f.NodeFile = "node.yaml:3: unknown key" }, "node-file bad ", "unknown key", false},
		{"no NIC", func(f *Facts) { f.Links[1].There = false }, "links bad eth1", "does not exist", false},
		{"NIC down", func(f *Facts) { f.Links[1].Up = false }, "links bad eth1", "is down", false},
		{"no carrier", func(f *Facts) { f.Links[1].Carrier = false }, "links bad eth1", "no carrier", false},
		{"no address", func(f *Facts) { f.Links[1].Prefix = netip.Prefix{} }, "links bad eth1", "does not have the address", false},
		{"socket", func(f *Facts) { f.Daemon.Sockets[0].Open, f.Daemon.Sockets[0].Problem = false, "address in use" }, "links bad eth0", "address in use", false},
		{"one link", func(f *Facts) { f.Links = f.Links[:1] }, "single-points warn eth0", "single link", false},
		{"one degraded bond", func(f *Facts) { f.Links, f.Links[0].BondPorts = f.Links[:1], 1 }, "single-points warn eth0", "only one port", false},
		{"same subnet", func(f *Facts) { f.Links[1].Prefix = netip.MustParsePrefix("192.168.60.21/24"); f.Links[1].RPFilter = 2 }, "single-points warn 192.168.60.0/24", "same subnet", false},
		{"VLANs", func(f *Facts) { f.Links[0].Parent, f.Links[1].Parent = "bond0", "bond0" }, "single-points warn bond0", "VLANs", false},
		{"udp in", func(f *Facts) { f.Daemon.Paths[1].State = "dead" }, "link-beats bad node2:eth1", "incoming UDP 6940 is being dropped", true},
		{"only udp", func(f *Facts) { f.Daemon.Paths[1].State = "dead" }, "firewall bad node2:eth1", "UDP heartbeats do not arrive", true},
		{"isolated", func(f *Facts) {
			f.Inbound.Ports = nil
			for i := range f.Daemon.Paths {
				f.Daemon.Paths[i].State = "dead"
			}
		}, "firewall warn ", "nothing arrives from any other node", true},
		{"udp out", func(f *Facts) { f.Daemon.Paths[1].Back = "dead" }, "link-beats bad node2:eth1", "outgoing UDP", false},
		{"udp both", func(f *Facts) { f.Daemon.Paths[1].State, f.Daemon.Paths[1].Back = "dead", "dead" }, "link-beats bad node2:eth1", "no heartbeats from", true},
		{"no word back", func(f *Facts) { f.Daemon.Paths[1].Back = "" }, "link-beats warn node2:eth1", "has not yet reported", false},
		{"forged", func(f *Facts) { f.Daemon.Dropped["forged"] = 9 }, "link-beats warn forged", "9 packets", false},
		{"tcp", func(f *Facts) { f.TCP[2].Err = "no answer within 2 s" }, "tcp bad node3:eth0", "TCP port 6940 of node3", false},
		{"broken check", func(f *Facts) {
			f.Status.Conditions = []control.Condition{{Code: "MONITOR_UNSURE", Subject: "db", Text: "chk is not executable"}}
		}, "services warn db", "not executable", false},
		{"no failover target", func(f *Facts) {
			why := &control.ReasonText{Code: "NO_CANDIDATE"}
			f.Status.Survives = &control.Promise{Nodes: []control.PromiseNode{{Node: "node1", Down: []string{"web"}, Reason: why}}}
		}, "services warn web", "could not fail over from node1", false},
		{"LRO", func(f *Facts) { f.Links[0].LRO = true }, "offload warn eth0", "large receive", false},
		{"coalescing", func(f *Facts) { f.Links[0].RxDelay = 5000 }, "offload warn eth0", "5000 us", false},
		{"rp_filter", func(f *Facts) { f.Links[1].Prefix = netip.MustParsePrefix("192.168.60.21/24") }, "rp-filter bad eth1", "strict", true},
		{"mtu black hole", func(f *Facts) { f.TCP[1].MTU = ping.PathMTU{Bytes: 1420, BlackHole: true} }, "path-mtu warn node2:eth1", "1420", false},
		{"distant node", func(f *Facts) { f.TCP[2].RoundTrip = 200 * time.Millisecond }, "round-trip warn node3:eth0", "200 ms", false},
		{"mtu", func(f *Facts) { f.Daemon.Paths[0].MTU = 9000 }, "mtu warn node2:eth0", "9000", false},
		{"networkd", func(f *Facts) { f.Service[0].Manager.Keeps = false }, "addresses warn svc0", "through /etc/10", false},
		{"NetworkManager", func(f *Facts) { f.Service[0].Manager = linkmon.Manager{Program: linkmon.NetworkManager} }, "addresses skipped svc0", "not checked", false},
		{"no client check", func(f *Facts) { f.WithoutClientCheck = []string{"web"} }, "client-checks skipped ", "web", false},
		{"ping node missing", func(f *Facts) {
			f.Status.Nodes[0].Ping = &control.PingStatus{Reachable: 1, Total: 2, Missing: []string{"gw"}}
		}, "ping warn gw", "does not respond", false},
		{"pings refused", func(f *Facts) {
			f.Status.Conditions = []control.Condition{{Subject: "node1", Code: "PING_REFUSED", Text: "node1 cannot ping the ping nodes: no right", Action: "mend it"}}
		}, "ping bad ", "cannot ping", false},
		{"another disk", func(f *Facts) {
			f.Status.Conditions = []control.Condition{{Subject: "node1", Code: "PLACE_TAKEN", Text: "/dev/vdb is mounted on /data", Action: "end it"}}
		}, "places warn ", "mounted on /data", false},
		{"files deleted", func(f *Facts) {
			f.Status.Conditions = []control.Condition{{Subject: "node1", Code: "FILES_REWRITTEN", Text: "somebody deleted files", Action: "find out who"}}
		}, "disk warn ", "deleted files", false},
		{"no ntp", func(f *Facts) { f.Clock.Synchronised = false }, "clock warn ", "not synchronized", false},
		{"skew", func(f *Facts) { f.Daemon.Peers[1].OffsetMS = -5000 }, "skew warn node3", "-5s", false},
		{"much skew", func(f *Facts) { f.Daemon.Peers[1].OffsetMS = 600000 }, "skew bad node3", "10m0s", false},
		{"expiring", func(f *Facts) { f.Daemon.CertUntil = f.Now.Add(24 * time.Hour) }, "certificate warn ", "expires", false},
		{"expired", func(f *Facts) { f.Daemon.CertUntil = f.Now.Add(-time.Hour) }, "certificate bad ", "expired", false},
		{"clock behind", func(f *Facts) { f.Daemon.CertFrom = f.Now.Add(time.Hour) }, "certificate bad ", "not valid until", false},
		{"realtime scheduling (RLIMIT", func(f *Facts) { f.Daemon.Realtime.Urgent = 0 }, "realtime warn ", "realtime scheduling (RLIMIT", false},
		{"health port in use", func(f *Facts) {
			f.Daemon.HealthEndpoint = &control.LocalHealthEndpoint{Addr: "0.0.0.0:6943", Problem: "address already in use"}
		}, "health-endpoint bad ", "0.0.0.0:6943", true},
		{"no route", func(f *Facts) {
			f.Daemon.Paths[1].Back, f.TCP[1].Err, f.TCP[1].NoRoute = "dead", "no response", true
		}, "link-beats bad node2:eth1", "no route through eth1", true},
		{"not locked", func(f *Facts) { f.Daemon.Realtime.Locked = false }, "realtime warn ", "not locked", false},
		{"realtime off", func(f *Facts) { f.Daemon.Realtime.Wanted = false }, "realtime warn ", "disables", false},
		{"no unit", func(f *Facts) { f.Unit.Props["LoadState"] = "not-found" }, "unit warn ", "no picket.service", false},
		{"disabled", func(f *Facts) { f.Unit.Props["UnitFileState"] = "disabled" }, "unit warn ", "not enabled", false},
		{"edited unit", func(f *Facts) {
			f.Unit.Files.Packaged, f.Unit.Files.Kept = "/usr/lib/systemd/system", []string{"/etc/systemd/system/picket.service"}
		}, "unit warn /etc/systemd/system/picket.service", "overrides /usr/lib/systemd/system/picket.service", false},
		{"KillMode", func(f *Facts) { f.Unit.Props["KillMode"] = "control-group" }, "unit warn KillMode", "instead of stopping them gracefully", false},
		{"confined unawares", func(f *Facts) { f.Unit.Props["NoNewPrivileges"] = "yes" }, "unit warn NoNewPrivileges", "inherit", false},
		{"a limit for services in the daemon's unit", func(f *Facts) {
			f.Unit.Launcher, f.Unit.ServiceLimits = "loaded", map[string]string{"LimitNOFILESoft": "1024"}
			f.Unit.Props["LimitNOFILESoft"] = "65536"
		}, "unit warn LimitNOFILE", "services get 1024", false},
		{"no launcher", func(f *Facts) { f.Unit.Launcher = "masked" }, "unit warn launcher", "is masked", false},
		{"suspend", func(f *Facts) { f.Sleep.Open = []string{"suspend.target"} }, "sleep warn ", "suspend.target", false},
		{"uuid", func(f *Facts) { f.Daemon.UUID = false }, "uuid warn ", "UUID", false},
		{"no device", func(f *Facts) { f.Fence[1].Devices = nil }, "fence-devices bad node2", "no fence device", false},
		{"failed", func(f *Facts) { f.Fence[1].Devices[0].State, f.Fence[1].Devices[0].Text = "failed", "wrong password" }, "fence-devices bad node2/ipmi-1", "wrong password", false},
		{"outage", func(f *Facts) {
			f.Status.Troubles = []control.Trouble{{Groups: []string{"web"}, State: control.TroubleDown, Text: "web is DOWN: eth0 has no carrier"}}
		}, "services bad web", "no carrier", false},
		{"twins", func(f *Facts) {
			f.Daemon.Twins = []string{"filesystem:/db, on node1, node2: its disk takes these machines for one: give each its own"}
		}, "reservations bad ", "for one", false},
		{"env", func(f *Facts) { f.Fence[1].Devices[0].InlineEnv = true }, "fence-devices warn node2/ipmi-1", "environment", false},
		{"own password", func(f *Facts) {
			f.Daemon.Passwords = []control.LocalPassword{{Node: "node2", Device: "ipmi-1", Problem: "mode 0644"}}
		}, "passwords bad node1", "mode 0644", false},
		{"peer's password", func(f *Facts) {
			f.Daemon.Peers[1].Passwords = []control.LocalPassword{{Node: "node2", Device: "ipmi-1", Problem: "not there"}}
		}, "passwords bad node3", "not there", false},
		{"BMC net", func(f *Facts) { f.Links = f.Links[:1]; f.Fence[1].Devices[0].Host = "192.168.60.102" }, "bmc-network warn node2/ipmi-1", "192.168.60.102", true},
		{"tmpfs", func(f *Facts) { f.Disk.Kind = "tmpfs" }, "disk bad /var/lib/picket", "tmpfs", false},
		{"nfs", func(f *Facts) { f.Disk.Kind = "nfs" }, "disk bad /var/lib/picket", "nfs", false},
		{"overlay", func(f *Facts) { f.Disk.Kind = "overlay" }, "disk warn /var/lib/picket", "overlay", false},
		{"nearly full", func(f *Facts) { f.Disk.Free = 100 << 20 }, "disk warn /var/lib/picket", "100 MiB", false},
		{"full", func(f *Facts) { f.Disk.Free = 1 << 20 }, "disk bad /var/lib/picket", "1 MiB", false},
		{"slow disk", func(f *Facts) { f.Disk.Fsync = []time.Duration{80e6, 90e6, 100e6} }, "fsync warn /var/lib/picket", "90ms", false},
		{"very slow disk", func(f *Facts) { f.Disk.Fsync = []time.Duration{800e6, 900e6, 1000e6} }, "fsync bad /var/lib/picket", "900ms", false},
		{"versions", func(f *Facts) { f.Status.Nodes[2].Version = "v2" }, "versions warn ", "node3: v2", false},
		{"no quorum", func(f *Facts) { f.Status.Quorum = control.Quorum{Voters: 3, Reachable: 1} }, "quorum bad ", "1 of 3", false},
		{"the witness fails for the other node", func(f *Facts) {
			f.Status.Conditions = []control.Condition{{Code: "WITNESS_FAILS", Text: "node2 cannot use the third vote", Action: "mend that"}}
		}, "quorum warn ", "third vote", false},
		{"two voters", func(f *Facts) { f.Status.Quorum = control.Quorum{Voters: 2, Reachable: 2, OK: true} }, "quorum warn ", "cannot tolerate a node failure", false},
		{"even", func(f *Facts) { f.Status.Quorum = control.Quorum{Voters: 4, Reachable: 4, OK: true} }, "quorum warn ", "no more failures than 3", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := healthyFacts()
			c.breaks(&f)
			found := false
			for _, x := range EvaluateFacts(f) {
				got := fmt.Sprintf("%s %s %s", x.Check, x.Level, x.Subject)
				switch {
				case got == c.want && strings.Contains(x.Text, c.text):
					found = true
					if x.Mend == "" {
						t.Errorf("the finding has no remedy: %+v", x)
					}
				case x.Level == Bad || x.Level == Warn:
					if !c.several {
						t.Errorf("unexpected additional finding: %+v", x)
					}
				}
			}
			if !found {
				t.Errorf("want %q with %q, got %+v", c.want, c.text, EvaluateFacts(f))
			}
		})
	}
}

// TestWithoutFenceDevices checks that fence devices, watchdogs and their prerequisites are required only if a
// group needs fencing.
func TestWithoutFenceDevices(t *testing.T) {
	const file = `cluster: demo
nodes: {node1: %[1]s, node2: %[1]s, node3: %[1]s}
groups:
  web: {nodes: [node1, node2, node3], proof: expiry, resources: [{ip: 192.168.60.200/24, interface: eth0}]}
%[2]s`
	const db = "  db: {nodes: [node1, node2], resources: [{systemd: postgresql.service, data: external}]}\n"
	for name, c := range map[string]struct{ node, more, want string }{
		"addresses that expire": {"{}", "", ""},
		"a database beside":     {"{}", db, "single-points warn eth0, fence-devices bad node1, fence-devices bad node2"},
		"watchdogs only":        {"{fence: [watchdog: {}]}", db, "single-points warn eth0"},
	} {
		cl, err := config.ParseCluster(name, fmt.Appendf(nil, file, c.node, c.more))
		if err != nil {
			t.Fatal(err)
		}
		f := healthyFacts()
		f.Fence, f.Links, f.Daemon.UUID = collectFenceFacts(cl, *f.Status), f.Links[:1], false
		f.Service = []ServiceNIC{{Interface: "eth0"}}
		if c.node == "{}" {
			f.Daemon.Watchdog, f.Watchdog.Devices = control.LocalWatchdog{}, nil
		}
		var got []string
		for _, x := range EvaluateFacts(f) {
			if x.Level == Bad || x.Level == Warn {
				got = append(got, fmt.Sprintf("%s %s %s", x.Check, x.Level, x.Subject))
			}
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestMachineOutsideCluster checks that a machine on which picket is only installed gets a single actionable
// finding.
func TestMachineOutsideCluster(t *testing.T) {
	f := Facts{NoNode: true, NodeFile: "not there", UUID: true, NoFence: needsDaemonText, NoService: needsDaemonText, Unit: healthyFacts().Unit}
	f.Unit.Props["UnitFileState"] = "disabled"
	actionable := slices.DeleteFunc(EvaluateFacts(f), func(x Finding) bool { return x.Mend == "" })
	if len(actionable) != 1 || actionable[0].Level != Bad || !strings.Contains(actionable[0].Mend, "picket init") {
		t.Errorf("%+v", actionable)
	}
	f.HasBootstrapFile = true
	actionable = slices.DeleteFunc(EvaluateFacts(f), func(x Finding) bool { return x.Mend == "" })
	if len(actionable) != 1 || actionable[0].Mend != control.BootstrapRemedy {
		t.Errorf("with a bootstrap configuration: %+v", actionable)
	}
}

// TestWithoutDaemon checks that no check reports OK if its facts are unavailable, as when the daemon is not
// running.
func TestWithoutDaemon(t *testing.T) {
	f := EvaluateFacts(Facts{NoDaemon: "no such file", NoFence: needsDaemonText, NoDisk: "not there", NoService: needsDaemonText, Unit: UnitFacts{Why: noSystemdText}})
	for _, x := range f {
		if x.Level == OK && slices.Contains([]string{"link-beats", "tcp", "firewall", "rp-filter", "remote-clients", "client-checks", "mtu", "path-mtu", "round-trip", "clock", "skew", "certificate", "realtime", "unit", "fence-devices", "passwords", "disk", "fsync", "versions", "quorum", "single-points", "offload", "links", "rp-filter", "addresses"}, x.Check) {
			t.Errorf("a check that could not run reported OK: %+v", x)
		}
	}
	if (Report{Findings: f}).Worst() != Bad {
		t.Error("the worst level is not Bad although the daemon is not running")
	}
}

// TestUnreachablePeer checks that no check reports success on behalf of a node that it could not reach.
func TestUnreachablePeer(t *testing.T) {
	f := healthyFacts()
	f.Daemon.Peers[1] = control.LocalPeer{Name: "node3"}
	f.Daemon.Paths, f.TCP, f.Inbound.Ports = f.Daemon.Paths[:2], f.TCP[:2], f.Inbound.Ports[:2]
	var got []string
	for _, x := range EvaluateFacts(f) {
		if x.Level == Skipped && strings.Contains(x.Text, "node3") {
			got = append(got, x.Check)
		} else if slices.Contains(got, x.Check) {
			t.Errorf("a skipped check also reported %+v", x)
		}
	}
	if want := []string{"link-beats", "tcp", "firewall", "mtu", "skew", "passwords", "versions"}; !slices.Equal(got, want) {
		t.Errorf("skipped checks: %v, want %v", got, want)
	}
}

func TestFirewallIsNotBlamedForAbsentNode(t *testing.T) {
	for _, nodeState := range []string{"online", "lost", "fencing", "fenced", "left"} {
		f := healthyFacts()
		f.Status.Nodes[2].State, f.Daemon.Paths[2].State, f.Daemon.Paths[2].Back, f.TCP[2].Err = nodeState, "dead", "", "no response"
		f.Inbound.Ports[2].Result = control.PacketUntested
		for _, x := range EvaluateFacts(f) {
			if x.Level == Bad && strings.Contains(x.Mend, "allow") != (nodeState == "online") {
				t.Errorf("%s: got %+v", nodeState, x)
			}
		}
	}
}
