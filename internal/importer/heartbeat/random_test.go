package heartbeat

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// typicalResources lists resources in haresources syntax. Each %d is replaced with one of only three numbers,
// so that lines often share a resource.
var typicalResources = []string{
	"10.1.0.1%d/24/eth0", "IPaddr::10.1.0.1%d/255.255.255.0/eth0:0", "IPaddr2::10.1.0.1%d/24/eth1/10.1.0.255",
	"httpd", "mysqld", "postfix%d", "drbddisk::r%d", "drbddisk", "LVM::vg%d", "ldirectord::l%d.cf", "killnfsd",
	"MailTo::root@example.org", "Delay::%d::0", "portblock::tcp::204%d::block",
	"Filesystem::/dev/drbd%d::/data%[1]d::ext3", "Filesystem::/dev/drbd%d::/data%[1]d::ext2",
	"Filesystem::/dev/vg%d/lv::/srv/%[1]d::xfs::noatime", "Filesystem::-Lspool%d::/srv/1/spool%[1]d::ext4",
	"Filesystem::nas:/web%d::/web/%[1]d::nfs", "Filesystem::nas:/home::/home::nfs::hard", "site::a::%d",
}

// inheritedOrderError matches validation errors for an order that was already wrong under Heartbeat: a file
// system is mounted over a nested one, or before DRBD is promoted.
var inheritedOrderError = regexp.MustCompile("which would hide it|which needs a primary")

// TestRandomResourceLines checks that random lines built from typicalResources yield a valid cluster
// configuration, and that every resource appears in the configuration or in a finding.
func TestRandomResourceLines(t *testing.T) {
	seeds := uint64(150)
	if tier.Slow {
		seeds = 400
	}
	for seed := range seeds {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var res strings.Builder
		for range 1 + rnd.IntN(6) {
			res.WriteString([]string{"ha1", "HA1", "ha2", "ha2.example.org"}[rnd.IntN(4)])
			for range 1 + rnd.IntN(6) {
				w := typicalResources[rnd.IntN(len(typicalResources))]
				if strings.Contains(w, "%") {
					w = fmt.Sprintf(w, rnd.IntN(3))
				}
				res.WriteString(" " + w)
			}
			res.WriteByte('\n')
		}
		f := Files{HACF: []byte("node ha1 ha2\nbcast eth0\n"), Resources: []byte(res.String())}
		r, err := Import(f, Options{})
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, res.String())
		}
		if _, err := converttest.Parse("x", []byte(r.ClusterFile())); err != nil && !inheritedOrderError.MatchString(err.Error()) {
			t.Fatalf("seed %d: %v\n%s\n%s", seed, err, res.String(), r.ClusterFile())
		}
		findings := strings.ToLower(converttest.FormatFindings(r))
		for _, w := range strings.Fields(res.String()) {
			body := strings.ToLower(withoutComments(r.ClusterFile()))
			if !strings.Contains(body, searchKey(w)) && !strings.Contains(findings, searchKey(w)) {
				t.Fatalf("seed %d: %s is lost\n%s\n%s", seed, w, res.String(), r.ClusterFile())
			}
		}
	}
}

// searchKey returns the part of a haresources word that also appears in the cluster configuration: an address,
// a mount point, a script name or a node name.
func searchKey(w string) string {
	parts := strings.Split(w, "::")
	switch {
	case parts[0] == scriptFS:
		return parts[2]
	case parts[0] == "drbddisk":
		return "drbd: " + append(parts, "r0")[1]
	case strings.HasPrefix(parts[0], scriptIP):
		w = parts[1]
	default:
		w = parts[0]
	}
	w, _, _ = strings.Cut(w, "/")
	return strings.TrimSuffix(strings.ToLower(w), ".example.org")
}

func withoutComments(yaml string) string {
	var out []string
	for _, l := range strings.Split(yaml, "\n") {
		if !strings.HasPrefix(strings.TrimSpace(l), "#") {
			out = append(out, l)
		}
	}
	return strings.Join(out, "\n")
}
