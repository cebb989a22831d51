package keepalived

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// instanceLines lists typical lines of an instance. Each %d is replaced with one of only three numbers, so that
// instances and nodes often share values.
var instanceLines = []string{
	"state MASTER", "state BACKUP", "nopreempt", "preempt_delay 30", "priority 1%d0", "virtual_router_id 5%d", "advert_int %d.5",
	"virtual_ipaddress {\n10.0.0.%d\n10.0.1.%[1]d/24 dev eth%[1]d label eth%[1]d:1\n}",
	"virtual_ipaddress { 10.0.2.%d/24 }", "virtual_ipaddress_excluded {\nfd00::%d/64\n}",
	"virtual_ipaddress {\n~SEQ(N, 1, 90) 10.1.%d.${N}/24\n}",
	"virtual_routes {\ndefault via 10.0.0.%d table 10%[1]d\n}", "track_interface {\neth%d weight 5\n}",
	"track_script {\nproxy\nown%d weight -%[1]d0\n}", "track_script { gateway }", "track_process { web }", "track_file { flag }",
	"notify_master \"/bin/m%d\"\nnotify_backup /bin/b", "notify /etc/keepalived/n.sh", "notify_stop /bin/s",
	"unicast_src_ip 10.0.0.1%d\nunicast_peer {\n10.0.0.12\n}", "authentication {\nauth_type PASS\nauth_pass canary%d\n}",
}

const checkDefinitions = `
vrrp_script proxy {
	script "pidof haproxy"
}
vrrp_script own1 { script "/usr/local/bin/own.sh 1" }
vrrp_script own2 {
	script "/usr/local/bin/own.sh 2"
	interval 20
	timeout 8
}
vrrp_script gateway {
	script "/bin/ping -c1 10.0.0.254"
}
vrrp_track_process web { process nginx }
track_file flag { file /run/flag }
`

// TestRandomInstances checks that random instances on two nodes yield a valid cluster configuration, that their
// addresses appear in the configuration or in a finding, and that no password does.
func TestRandomInstances(t *testing.T) {
	seeds := uint64(150)
	if tier.Slow {
		seeds = 400
	}
	for seed := range seeds {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var sources []Source
		var all strings.Builder
		for n := range 2 {
			var b strings.Builder
			for i := range 1 + rnd.IntN(3) {
				fmt.Fprintf(&b, "vrrp_instance VI_%d {\ninterface eth0\nvirtual_ipaddress { 10.9.0.1%[1]d/24 }\n", i)
				for range rnd.IntN(7) {
					f := instanceLines[rnd.IntN(len(instanceLines))]
					if strings.Contains(f, "%") {
						f = fmt.Sprintf(f, 1+rnd.IntN(3))
					}
					b.WriteString(f + "\n")
				}
				b.WriteString("}\n")
			}
			if rnd.IntN(2) == 0 {
				b.WriteString("vrrp_sync_group G { group { VI_0 VI_1 } }\n")
			}
			if rnd.IntN(4) == 0 {
				b.WriteString("virtual_server 10.9.0.10 80 {\nreal_server 10.0.0.9 80 { TCP_CHECK { } }\n}\n")
			}
			b.WriteString(checkDefinitions)
			all.WriteString(b.String())
			sources = append(sources, Source{Path: fmt.Sprintf("n%d/keepalived.conf", n), Text: []byte(b.String())})
		}
		r, err := Import(sources, Options{})
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, all.String())
		}
		if checkValid(t, r); t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, all.String())
		}
		output := r.ClusterFile() + strings.Join(findingTexts(r), "\n")
		for _, i := range strings.Fields(all.String()) {
			a, _, _ := strings.Cut(i, "/")
			if strings.HasPrefix(a, "10.0.1.") && !strings.Contains(output, a) {
				t.Fatalf("seed %d: %s is lost\n%s\n%s", seed, a, all.String(), r.ClusterFile())
			}
		}
		if strings.Contains(output, "canary") {
			t.Fatalf("seed %d: a password is in the answer", seed)
		}
	}
}

// FuzzImport checks that any input yields valid YAML or an error, and that every finding is one printable line.
func FuzzImport(f *testing.F) {
	for _, dir := range []string{"pair", "gateways", "onefile", "balancer", "mistakes", "broken", "kubernetes"} {
		s := loadSources(f, "testdata/clusters/"+dir)
		f.Add(s[0].Text, s[len(s)-1].Text)
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		r, err := Import([]Source{
			{Path: "a/keepalived.conf", Text: a, Beside: map[string][]byte{"b.conf": b}}, {Path: "b/keepalived.conf", Text: b},
		}, Options{})
		converttest.CheckPrintable(t, r, err)
		ReferencedFiles(a)
	})
}
