package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestProofByReservation checks that a group with "proof: expiry" may contain a resource that stores data only
// if a disk reservation locks out the previous active node, and may contain no other resource that uses a disk.
func TestProofByReservation(t *testing.T) {
	const (
		disk   = "{filesystem: /srv/db, device: /dev/sdb, type: ext4, reserve: true}"
		plain  = "{filesystem: /srv/db, device: /dev/sdb, type: ext4}"
		server = "{filesystem: /srv/db, device: 'nas:/export', type: nfs, reserve: true}"
		ip     = "{ip: 10.0.0.9/24, interface: eth0}"
		sql    = "{systemd: postgresql}"
	)
	for _, c := range []struct {
		name, resources string
		proof           bool
		want            string // part of the expected error or warning
	}{
		{"a reserved disk and a database", disk + ", " + ip + ", " + sql, true, ""},
		{"without an address", disk, true, ""},
		{"with a service that has no data", disk + ", {systemd: nginx}", true, ""},
		{"without proof", disk + ", " + sql, false, ""},
		{"a disk that is not reserved", plain + ", " + ip, true, "add 'reserve: true'"},
		{"a second disk that is not", disk + ", {filesystem: /srv/x, device: /dev/sdc, type: ext4}", true, "filesystem:/srv/x stores data"},
		{"a database without a disk", ip + ", " + sql, true, "systemd:postgresql.service stores data"},
		{"a volume manager beside it", disk + ", {systemd: lvm2-x}", true, "systemd:lvm2-x.service stores data"},
		{"a server's file system", server, false, "has no disk to reserve"},
		{"two parts of one disk", "{filesystem: /a, device: /dev/sdb1, type: ext4, reserve: true}, {filesystem: /b, device: /dev/sdb2, type: ext4, reserve: true}", false, "is stored on, the device"},
	} {
		text := "cluster: prod\nnodes: {node1: , node2: }\ngroups:\n  db:\n    nodes: [node1, node2]\n    resources: [" + c.resources + "]\n"
		if c.proof {
			text += "    proof: expiry\n"
		}
		got, err := ParseCluster("c.yaml", []byte(text))
		output := strings.Join(got.Warnings, "\n")
		if err != nil {
			output = err.Error()
		}
		if !strings.Contains(output, c.want) || c.want == "" && err != nil {
			t.Errorf("%s: want %q, got %s", c.name, c.want, output)
		}
		if err != nil || len(got.Config.Groups) == 0 {
			continue
		}
		g := got.Config.Groups[0]
		life, expires := g.Proof().Lifetime, !g.Proof().NeedsFencing()
		if expires != c.proof || c.proof && life != got.Config.Timing.AddressLifetime() {
			t.Errorf("%s: the lifetime is %v and expiry is %v, which is not as expected", c.name, life, expires)
		}
		if format, _ := state.RequiredFormat(&got.Config); format < 6 {
			t.Errorf("%s: RequiredFormat = %d, want at least 6", c.name, format)
		}
	}
}

// TestLongLeaseWarnsOfAddressExpiry checks for the warning that a long lease does not extend the lifetime of
// expiring virtual IPs. The warning must name the setting that does.
func TestLongLeaseWarnsOfAddressExpiry(t *testing.T) {
	for timing, want := range map[string]bool{"default": false, "{lease: 30s}": true, "{lease: 30s, grant_latency: 15s}": false} {
		got, err := ParseCluster("c.yaml", []byte("cluster: prod\ntiming: "+timing+"\nnodes: {node1: , node2: }\ngroups:\n"+
			"  web: {nodes: [node1, node2], proof: expiry, resources: [{ip: 10.0.0.9/24, interface: eth0}]}\n"))
		if err != nil {
			t.Fatal(err)
		}
		if output := strings.Join(got.Warnings, "\n"); strings.Contains(output, "'grant_latency'") != want {
			t.Errorf("%s: %s", timing, output)
		}
	}
}

// TestAddressDeadline checks the values of address_deadline, and that only an explicit one needs the newest log format.
func TestAddressDeadline(t *testing.T) {
	for timing, want := range map[string]string{
		"fast":                             "1.2s in format 7",
		"{lease: 30s, grant_latency: 15s}": "16.8s in format 7",
		"{address_deadline: 2s}":           "2s in format 9",
		"{address_deadline: off}":          "0s in format 9",
		"{address_deadline: false}":        "0s in format 9",
		"{address_deadline: 1s}":           "it must be at least 1.5s",
		"{address_deadline: 5s}":           "it must be off or at most 3s",
	} {
		c, err := ParseCluster("c.yaml", []byte("cluster: prod\ntiming: "+timing+"\nnodes: {node1: , node2: }\ngroups:\n"+
			"  web: {nodes: [node1, node2], proof: expiry, resources: [{ip: 10.0.0.9/24, interface: eth0}]}\n"))
		format, _ := state.RequiredFormat(&c.Config)
		got := fmt.Sprintf("%v in format %d", c.Config.Timing.EffectiveAddressDeadline(), format)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", timing, got, want)
		}
	}
}

// TestStopFailurePolicyWithProof checks that the file is refused exactly if the group's proof makes on_stop_fail ineffective.
func TestStopFailurePolicyWithProof(t *testing.T) {
	service, database := resourcesLine(vipResource, "{systemd: nginx}"), resourcesLine("{postgresql: 15/main, min_standbys: 0}", vipResource)
	for group, want := range map[string]bool{
		service + "    proof: expiry\n    on_stop_fail: block\n":       true,
		service + "    proof: expiry\n    on_stop_fail: fence\n":       true,
		service + "    proof: expiry\n":                                false,
		service + "    on_stop_fail: block\n":                          false,
		database + "    proof: replication\n    on_stop_fail: block\n": false,
	} {
		_, err := ParseCluster("c.yaml", []byte(replicatedPreamble+group))
		if (err != nil) != want || want && !strings.Contains(err.Error(), "remove 'on_stop_fail'") {
			t.Errorf("%s gives the error %v", group, err)
		}
	}
}
