//go:build integration && slow

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// sharedDir is the path at which every lab machine sees the files of writeSharedFile.
const sharedDir = netlab.NodeLabDir + "/shared/"

// webServerScript stands in for the examples' nginx.service, because the lab has no systemd. The server responds to
// /hostname with the name of its node.
const webServerScript = `#!/bin/sh
case $1 in
start) busybox httpd -f -p 80 -h /etc & echo $! >/run/httpd.pid ;;
stop) [ ! -e /run/httpd.pid ] || kill "$(cat /run/httpd.pid)"; rm -f /run/httpd.pid ;;
status) [ -e /run/httpd.pid ] && kill -0 "$(cat /run/httpd.pid)" || exit 3 ;;
*) exit 2 ;;
esac
`

// withRoutedWebServer forms the cluster on routed subnets, with a web server and without a virtual IP.
func withRoutedWebServer(o *cluster.Options) {
	o.Lab.Routed = true
	nodes, _, _ := strings.Cut(clusterFile([]string{"node1", "node2", "node3"}, "", ""), "      - ip:")
	o.File = nodes + "      - script: /etc/picket/scripts/httpd\n"
	o.BeforeApply = func(_ context.Context, c *cluster.Cluster) error {
		for _, n := range c.Nodes {
			dir := filepath.Join(c.Lab.Dir(), "nodes", n, "etc", "scripts")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, "httpd"), []byte(webServerScript), 0o755); err != nil {
				return err
			}
		}
		return nil
	}
}

// readExample returns a file from the directory examples. edits holds pairs of a text, which must occur in the file,
// and its replacement.
func (s *scenario) readExample(name string, edits ...string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join("../../examples", name))
	s.must(err)
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(string(text), edits[i]) {
			s.Fatalf("examples/%s does not contain %q", name, edits[i])
		}
	}
	return strings.NewReplacer(edits...).Replace(string(text))
}

// applyExample applies a cluster configuration from the directory examples, with the edits of readExample, the lab's
// timing and the lab's web server.
func (s *scenario) applyExample(name string, edits ...string) {
	s.Helper()
	text := s.readExample(name, append(edits,
		"cluster: demo\n", "cluster: demo\nquarantine: off\ntiming: "+tolerantTiming+"\n",
		"systemd: nginx.service", "script: /etc/picket/scripts/httpd")...)
	s.Log(s.runOn("node1", "picket", "apply", s.writeSharedFile("cluster.yaml", text)))
}

// writeSharedFile writes an executable file that all machines can read, and returns its path on them.
func (s *scenario) writeSharedFile(name, text string) string {
	s.Helper()
	s.must(os.WriteFile(filepath.Join(s.Lab.Dir(), "shared", name), []byte(text), 0o755))
	return sharedDir + name
}

// fetchServerName returns the name of the node whose web server responds to the client at address, or "" if none does.
func (s *scenario) fetchServerName(address string) string {
	s.Helper()
	out, err := s.Lab.Run(s.ctx, netlab.Client, "curl", "--silent", "--fail", "--max-time", "5", "http://"+address+"/hostname")
	s.must(err)
	return strings.TrimSpace(out.Stdout)
}

// awaitAllRunning waits until every group runs on a node other than except, and returns the group web.
func (s *scenario) awaitAllRunning(except string) cluster.Group {
	s.Helper()
	return s.awaitStatusWithin(2*settleTimeout, "every group runs, and not on "+except, func(st cluster.Status) bool {
		for _, g := range st.Groups {
			if g.State != "running" || g.Owner == except {
				return false
			}
		}
		return len(st.Groups) > 0
	}).Group(cluster.WebGroup)
}

// awaitOnline waits until node is online and has passed the checks of its fence devices.
func (s *scenario) awaitOnline(node string) {
	s.Helper()
	s.awaitStatusWithin(settleTimeout, node+" is online and can be fenced", func(st cluster.Status) bool {
		n := st.NodeNamed(node)
		return n.State == "online" && len(n.Fence) == 1 && n.Fence[0].State == "ok"
	})
}

// otherNode returns a node other than node.
func (s *scenario) otherNode(node string) string {
	return s.Nodes[(s.NodeIndex(node)+1)%len(s.Nodes)]
}

// assertSameAssignment checks that the group web still runs on the same node and at the same epoch as in before.
func (s *scenario) assertSameAssignment(before cluster.Group) {
	s.Helper()
	s.before.Groups = []cluster.Group{before}
	st, err := s.Status(s.ctx)
	s.must(err)
	s.assertNotMoved(st)
}
