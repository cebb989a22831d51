//go:build integration

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

var threeNodes = []string{"node1", "node2", "node3"}

// TestBootstrap follows one cluster from three blank machines through the life of its secret.
func TestBootstrap(t *testing.T) {
	tc := newBlankCluster(t, threeNodes, "")
	var id string
	var revision uint64
	tc.runStep("simultaneous boot", func(s *scenario) {
		if res := s.decodeBootstrapResult(s.runPicket("node1", "bootstrap", "--dry-run", "--json")); !res.Changed || len(res.Pending) == 0 {
			s.Errorf("the dry run reports %+v", res)
		}
		if files, _ := filepath.Glob(filepath.Join(s.Lab.Dir(), "nodes", "node1", "lib", "*")); len(files) > 0 {
			s.Errorf("the dry run created %v", files)
		}
		began := time.Now()
		s.bootMachines(s.Nodes...)
		s.must(s.AwaitEchoReplies(s.ctx, settleTimeout))
		s.Logf("the virtual IP answered %v after the machines started", time.Since(began).Round(100*time.Millisecond))
		id = s.awaitOneServingCluster()
		applied := 0
		for _, n := range s.Nodes {
			res := s.awaitBootstrapped(n)
			if !res.Changed || res.Founded != (n == "node1") || res.Joined == res.Founded {
				s.Errorf("%s reports %+v", n, res)
			}
			if res.Applied {
				applied++
			}
		}
		if applied != 1 {
			s.Errorf("%d machines report that they applied the configuration", applied)
		}
	})
	tc.runStep("a repeat keeps a newer configuration", func(s *scenario) {
		s.writeEtc("node2", "newer.yaml", clusterFile(s.Nodes, "", "    failback: true\n"))
		revision = s.decodeBootstrapResult(s.runPicket("node2", "apply", "/etc/picket/newer.yaml", "--json")).Revision
		for _, flag := range []string{"--dry-run", "--timeout=1m"} {
			if res := s.decodeBootstrapResult(s.runPicket("node2", "bootstrap", "--json", flag)); res.Changed || res.Revision != revision {
				s.Errorf("with %s, a repeat reports %+v, want revision %d", flag, res, revision)
			}
		}
		s.runOn("node2", "sh", "-c", "sed s/demo/other/ /etc/picket/bootstrap.yaml >/run/other.yaml")
		s.runPicketRefused("node2", "bootstrap", "--file", "/run/other.yaml")
	})
	rejoin := func(s *scenario, node string) {
		if res := s.awaitBootstrapped(node); !res.Joined || res.Applied || res.ClusterID != id || res.Revision != revision {
			s.Errorf("%s reports %+v, want cluster %s and revision %d", node, res, id, revision)
		}
		s.awaitServing()
	}
	if tier.Slow {
		for _, n := range threeNodes { // The founder comes first, and it also runs the group.
			tc.runStep("reinstall "+n, func(s *scenario) {
				s.powerCycle(n, true)
				rejoin(s, n)
			})
		}
	}
	tc.runStep("a revoked secret admits nobody", func(s *scenario) {
		if list := s.runPicket("node3", "token", "list", "--json"); !strings.Contains(list, `"bootstrap_secret"`) {
			s.Errorf("token list does not show the secret: %s", list)
		}
		for _, want := range []bool{true, false} {
			if res := s.decodeBootstrapResult(s.runPicket("node3", "bootstrap", "revoke", "--json")); res.Changed != want {
				s.Errorf("revoke reports %+v, want changed: %v", res, want)
			}
		}
		s.runPicket("node1", "bootstrap")
		s.runPicketRefused("node1", "bootstrap", "install")
		if s.awaitHealthy().Group(cluster.WebGroup).Owner == "node1" { // Its failover is not the subject here.
			s.moveWebTo("node2")
		}
		s.must(s.Lab.StopDaemon(s.ctx, "node1"))
		s.powerCycle("node1", true)
		s.bootMachines("node1")
		s.awaitBootstrapLog("node1", "the secret was revoked")
		s.assertBlank("node1")
		s.assertAbsent(labSecret, "the output of ps", []byte(s.runOn("node1", "sh", "-c", "cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null; true")))
	})
	tc.runStep("the reinstalled founder returns with a new secret", func(s *scenario) {
		capture := s.captureTraffic("node1")
		s.writeEtc("node2", "bootstrap.secret", otherSecret)
		for _, want := range []bool{true, false} {
			if res := s.decodeBootstrapResult(s.runPicket("node2", "bootstrap", "install", "--json")); res.Changed != want {
				s.Errorf("install reports %+v, want changed: %v", res, want)
			}
		}
		s.writeEtc("node1", "bootstrap.secret", otherSecret)
		rejoin(s, "node1")
		traffic := capture()
		if !bytes.Contains(traffic, []byte("picket-join/1")) { // TLS sends the name of the protocol in the clear.
			s.Error("the capture does not contain the bootstrap")
		}
		if bytes.Contains(traffic, []byte(`"proof"`)) {
			s.Error("a request is readable in the captured traffic")
		}
		s.assertAbsent(otherSecret, "the captured traffic", traffic)
	})
	tc.runStep("the secrets are only in their files", func(s *scenario) {
		s.runPicket("node2", "support", "--output", "/etc/picket/support.tar.gz")
		searched := 0
		s.must(filepath.WalkDir(filepath.Join(s.Lab.Dir(), "nodes"), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() || d.Name() == "bootstrap.secret" {
				return nil // Temporary files come and go.
			}
			data, _ := os.ReadFile(path)
			if strings.HasSuffix(path, ".tar.gz") {
				data = s.extractArchive(data)
			}
			searched += len(data)
			s.assertAbsent(labSecret, path, data)
			s.assertAbsent(otherSecret, path, data)
			return nil
		}))
		if searched < 10_000 {
			s.Errorf("only %d bytes of logs and state were searched", searched)
		}
	})
}

// awaitServing waits until the cluster is healthy and the virtual IP answers.
func (s *scenario) awaitServing() {
	s.Helper()
	s.awaitHealthy()
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	s.pollUntil("an ARP probe is answered", func() bool { // The first echo reply can precede the next round of the ARP prober.
		h, err := s.Lab.History(s.ctx)
		s.must(err)
		return slices.ContainsFunc(h.Records, func(r check.Record) bool { return r.Stream == check.StreamARP && len(r.MACs) > 0 })
	})
	s.checkObservers()
}

// assertAbsent fails the test if data contains a hexadecimal secret as text, as bytes or in base64.
func (s *scenario) assertAbsent(secret, where string, data []byte) {
	s.Helper()
	raw, err := hex.DecodeString(secret)
	s.must(err)
	for _, form := range []string{secret[:16], string(raw[:8]), base64.StdEncoding.EncodeToString(raw[:12]), base64.StdEncoding.EncodeToString([]byte(secret[:18]))} {
		if bytes.Contains(data, []byte(form)) {
			s.Errorf("the secret is in %s", where)
		}
	}
}

// extractArchive returns the concatenated members of a compressed tar archive.
func (s *scenario) extractArchive(archive []byte) []byte {
	s.Helper()
	z, err := gzip.NewReader(bytes.NewReader(archive))
	s.must(err)
	var all bytes.Buffer
	for members := tar.NewReader(z); ; {
		if _, err := members.Next(); err == io.EOF {
			return all.Bytes()
		} else {
			s.must(err)
		}
		_, err := all.ReadFrom(members)
		s.must(err)
	}
}

func (s *scenario) assertAtMostOneCluster() {
	s.Helper()
	seen := ""
	for _, n := range s.Nodes {
		id := s.clusterIDOnDisk(n)
		if id != "" && seen != "" && id != seen {
			s.Fatalf("there are two clusters, %s and %s", seen, id)
		}
		if id != "" {
			seen = id
		}
	}
}
