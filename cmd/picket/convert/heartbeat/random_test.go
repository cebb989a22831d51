package heartbeat

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/convert/converttest"
	"github.com/picket-ha/picket/integration/tier"
)

// words are resources as haresources has them; a %d is one of three numbers, so that lines often share something.
var typicalResources = []string{
	"10.1.0.1%d/24/eth0", "IPaddr::10.1.0.1%d/255.255.255.0/eth0:0", "IPaddr2::10.1.0.1%d/24/eth1/10.1.0.255",
	"httpd", "mysqld", "postfix%d", "drbddisk::r%d", "drbddisk", "LVM::vg%d", "ldirectord::l%d.cf", "killnfsd",
	"MailTo::root@example.org", "Delay::%d::0", "portblock::tcp::204%d::block",
	"Filesystem::/dev/drbd%d::/data%[1]d::ext3", "Filesystem::/dev/drbd%d::/data%[1]d::ext2",
	"Filesystem::/dev/vg%d/lv::/srv/%[1]d::xfs::noatime", "Filesystem::-Lspool%d::/srv/1/spool%[1]d::ext4",
	"Filesystem::nas:/web%d::/web/%[1]d::nfs", "Filesystem::nas:/home::/home::nfs::hard", "site::a::%d",
}

// inheritedOrderError is what Heartbeat did, too: a file system was mounted over one that lies inside it, or before DRBD was primary.
var inheritedOrderError = regexp.MustCompile("which would hide it|which needs a primary")

// TestRandomResourceLines: whatever lines are made of such words, the cluster file is one that can be applied, and nothing is lost
// but for what the findings name.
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
		if _, err := config.ParseCluster("x", []byte(r.ClusterFile())); err != nil && !inheritedOrderError.MatchString(err.Error()) {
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

// searchKey is the part of a word that the cluster file has, too: an address, a mount point, the name of a script or a node.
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
