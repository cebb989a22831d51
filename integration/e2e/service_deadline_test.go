//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/testns"
)

const (
	observedServer = netlab.NodeLabDir + "/bin/overlap-server"
	scriptResource = "      - script: /etc/picket/scripts/web\n        may_run_twice: true\n"
)

// The ports of the observed servers.
const (
	scriptPort    = 8001
	unmanagedPort = 8002
)

// serviceNodes run the observed groups. node3 only votes, and is a client on the side that has quorum.
var serviceNodes = []string{"node1", "node2"}

func otherServiceNode(node string) string {
	return map[string]string{"node1": "node2", "node2": "node1"}[node]
}

// serviceClusterFile returns a configuration in which web has a virtual IP, followed by the text rest.
func serviceClusterFile(rest string) string {
	return strings.Replace(expiryClusterFile(ipResource(cluster.VIP+"/24")+rest), "[node1, node2, node3]", "[node1, node2]", 1)
}

func withCgroups(o *cluster.Options) { o.Lab.Cgroups, o.File = true, serviceClusterFile("") }

// requireServiceDeadline skips the test unless this host lets the nodes enforce deadlines for addresses and services.
func (tc *testCluster) requireServiceDeadline() {
	s := &scenario{Cluster: tc.Cluster, T: tc.t, ctx: tc.t.Context()}
	lab, err := s.Lab.Status(s.ctx)
	s.must(err)
	if lab.Cgroup == "" {
		s.Skipf("needs cgroup v2 on the nodes: %s", lab.CgroupError)
	}
	s.awaitArmedOn(serviceNodes)
}

// installServers installs the script of the group web, and starts a server that no cluster manager knows of.
func (s *scenario) installServers() {
	overlap.BuildServer(s, filepath.Join(s.Lab.Dir(), "bin"))
	s.setFileOnAllNodes("scripts/web", overlap.Script(observedServer, scriptPort))
	for _, n := range serviceNodes {
		s.runOn(n, "sh", "-c", overlap.Script(observedServer, unmanagedPort), "-", "start")
	}
}

func (s *scenario) awaitCovered(groups ...string) {
	s.Helper()
	_, err := s.Await(s.ctx, actionTimeout, func(st cluster.Status) string {
		for _, name := range groups {
			g := st.Group(name)
			if g.State != "running" || g.Deadline.Covers != "services" {
				return fmt.Sprintf("the deadline of %s is %+v", name, g.Deadline)
			}
		}
		return ""
	})
	s.must(err)
}

// clientOn returns a client on a lab machine. It must be called before overlap.New, so that it outlasts the observer.
func (s *scenario) clientOn(machine string) overlap.Client {
	return s.clientBeside(machine, machine, "1")
}

// clientBeside is like clientOn, but uses the network namespace of the machine's process with the given pid.
func (s *scenario) clientBeside(name, machine, pid string) overlap.Client {
	inode, err := strconv.ParseUint(strings.TrimSpace(s.runOn(machine, "stat", "-Lc", "%i", "/proc/"+pid+"/ns/net")), 10, 64)
	s.must(err)
	candidates, _ := filepath.Glob("/proc/[0-9]*/ns/net") // The pattern is valid.
	for _, path := range candidates {
		f, err := os.Open(path)
		if err != nil {
			continue // The process has exited.
		}
		info, err := f.Stat()
		if err == nil && info.Sys().(*syscall.Stat_t).Ino == inode {
			s.Cleanup(func() { f.Close() })
			return overlap.Client{Name: name, Enter: (&testns.NS{Handle: netns.NsHandle(f.Fd())}).Do}
		}
		f.Close()
	}
	s.Fatalf("no process is in the network namespace of %s", name)
	return overlap.Client{}
}

// watchServer connects a client to the owner's server on a port, by the virtual IP and by the node's address.
func (s *scenario) watchServer(o *overlap.Observer, c overlap.Client, port int) {
	o.Watch(c, cluster.VIP, port, overlap.Stream, overlap.NewStreams)
	o.Watch(c, s.publicAddr(s.owner), port, overlap.Stream, overlap.NewStreams, overlap.Datagrams)
	o.WatchSuccessor(c, s.publicAddr(otherServiceNode(s.owner)), port, overlap.Datagrams)
}

// watchBystander observes a server on the owner that no deadline may affect.
func (s *scenario) watchBystander(c overlap.Client, port int) *overlap.Observer {
	o := overlap.New(s)
	o.Watch(c, s.publicAddr(s.owner), port, overlap.Stream, overlap.NewStreams)
	o.AwaitServed(s.owner)
	return o
}

// TestServiceDeadline checks that the service of a frozen daemon is silent on every address when another node starts it.
func TestServiceDeadline(t *testing.T) {
	tc := newCluster(t, withCgroups)
	tc.requireServiceDeadline()
	tc.runScenario("frozen", func(s *scenario) {
		s.installServers()
		s.applyConfig(serviceClusterFile(scriptResource))
		s.awaitCovered(cluster.WebGroup)
		client := s.clientOn(netlab.Client)
		web, unmanaged := overlap.New(s), s.watchBystander(client, unmanagedPort)
		s.watchServer(web, client, scriptPort)
		web.AwaitServed(s.owner)

		s.must(s.Lab.PauseDaemon(s.ctx, s.owner))
		web.AwaitTakeover(s.owner)
		unmanaged.AwaitServed(s.owner)
		s.runOn(s.owner, "/etc/picket/scripts/web", "status") // The silence of a stopped service would prove nothing.
		s.resumeOwner()
		s.retryShell(s.owner, "! /etc/picket/scripts/web status")
		s.awaitCovered(cluster.WebGroup)
		web.AssertNoOverlap(s.owner)
		s.assertNoFencing()
	})
}
