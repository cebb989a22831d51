//go:build integration && slow

package packages

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const coveredConfig = `cluster: demo
timing: cautious
quarantine: off
nodes: {node1: {}, node2: {}, node3: {}}
groups:
  web:
    nodes: [node1, node2]
    proof: expiry
    resources:
      - {ip: 192.168.60.200/24, interface: eth0}
      - {systemd: plain.service, may_run_twice: true}
      - {systemd: web.service, may_run_twice: true}
      - {script: /etc/picket/scripts/server, may_run_twice: true}
`

const unitPort, containerPort, scriptPort, unmanagedPort = 8001, 8002, 8003, 8004

// installServers installs the resources of coveredConfig, with the script $0, and starts a unit that picket does not
// manage. It also keeps systemd from replacing a frozen or killed daemon.
var installServers = fmt.Sprintf(`mkdir -p /root/image /etc/picket/scripts /etc/systemd/system/picket.service.d
printf %%s "$0" >/etc/picket/scripts/server; chmod 755 /etc/picket/scripts/server
cd /etc/systemd/system
printf '[Service]\nRestart=no\nWatchdogSec=0\n' >picket.service.d/stay-down.conf
printf '[Service]\nExecStart=/packages/overlap-server %d\n' >plain.service
cp /packages/examples/container/web.service .
cp /packages/overlap-server /root/image
printf 'FROM scratch\nCOPY overlap-server /\nCMD ["/overlap-server", "%d"]\n' >/root/image/Containerfile
podman build --tag localhost/web:1 /root/image
systemctl daemon-reload
systemd-run /packages/overlap-server %d`, unitPort, containerPort, unmanagedPort)

// TestServiceDeadline checks that the sandboxed picket.service applies the deadline to a unit, a Podman container and a
// script, and that routine systemctl commands neither break a connection nor remove the deadline.
func TestServiceDeadline(t *testing.T) {
	t.Parallel()
	s := newPodmanLab(t, "trixie", "crun")
	if s == nil {
		return
	}
	node1, node2, node3 := s.nodes["node1"], s.nodes["node2"], s.nodes["node3"]
	overlap.BuildServer(t, s.packages)
	for _, n := range []*node{node1, node2} {
		n.mustRun("sh", "-ec", installServers, overlap.Script("/packages/overlap-server", scriptPort))
		defer func() {
			if t.Failed() {
				t.Log(n.tryRun("sh", "-c", "systemd-cgls --no-pager; journalctl --no-pager -n 80"))
			}
		}()
	}
	s.formCluster()
	node3.mustRun("sh", "-ec", `printf %s "$0" | picket apply -`, coveredConfig)
	s.awaitCoveredOn("node1")
	node1.awaitOutput("Seccomp:\t2", "cat /proc/$(systemctl show -P MainPID picket)/status")

	o := s.watchServers("node1", "node2")
	node1.mustRun("sh", "-ec", "systemctl daemon-reload; systemctl daemon-reexec; systemctl reload picket")
	wait := s.awaitCoveredOn("node1").NodeNamed("node1").AddressDeadline.WaitMS
	time.Sleep(time.Duration(wait) * time.Millisecond) // The deadline of the previous process must pass.
	o.AwaitServed("node1")
	s.assertSilentAfter("STOP", o, "node1", "node2")

	node2.mustRun("sh", "-ec", "systemctl restart plain web; systemctl daemon-reload")
	s.awaitCoveredOn("node2")
	s.assertSilentAfter("KILL", s.watchServers("node2", "node1"), "node2", "node1")
	s.watchServers("node1", "node2")
}

// assertSilentAfter sends a signal to the owner's daemon, and checks that its services are silent from the failover until
// a new daemon has stopped them.
func (s *lab) assertSilentAfter(signal string, o *overlap.Observer, old, next string) {
	s.tb.Helper()
	n, unmanaged := s.nodes[old], overlap.New(s.tb)
	defer o.Stop()
	defer unmanaged.Stop()
	unmanaged.Watch(s.gateway(), n.address(), unmanagedPort, overlap.Stream, overlap.NewStreams)
	unmanaged.AwaitServed(old)
	n.mustRun("systemctl", "kill", "--kill-whom=main", "--signal", signal, "picket")
	s.awaitCoveredOn(next)
	const areRunning = "systemctl is-active plain; systemctl is-active web; /etc/picket/scripts/server status"
	n.mustRun("sh", "-ec", areRunning+"; systemctl daemon-reload; systemctl restart plain web; "+areRunning)
	time.Sleep(2 * time.Second) // The clients try the restarted units.
	unmanaged.AwaitServed(old)
	n.mustRun("sh", "-c", "systemctl kill --kill-whom=main --signal KILL picket; systemctl restart picket")
	n.awaitOutput("servers: 1.", `echo "servers: $(pgrep -cx overlap-server)."`)
	o.AssertNoOverlap(old)
}

func (s *lab) gateway() overlap.Client { return overlap.Client{Name: "gateway", Enter: s.lan.Do} }

func (n *node) address() string { return fmt.Sprintf("192.168.60.1%d", n.number) }

// watchServers returns an observer of the group's services, once owner serves all of its clients.
func (s *lab) watchServers(owner, next string) *overlap.Observer {
	s.tb.Helper()
	o := overlap.New(s.tb)
	for _, port := range []int{unitPort, containerPort, scriptPort} {
		o.Watch(s.gateway(), cluster.VIP, port, overlap.Stream, overlap.NewStreams)
		o.Watch(s.gateway(), s.nodes[owner].address(), port, overlap.Stream, overlap.NewStreams, overlap.Datagrams)
		o.WatchSuccessor(s.gateway(), s.nodes[next].address(), port, overlap.Datagrams)
	}
	o.AwaitServed(owner)
	return o
}

func (s *lab) awaitCoveredOn(owner string) (st cluster.Status) {
	s.tb.Helper()
	err := cluster.PollUntil(s.tb.Context(), 90*time.Second, func() (string, error) {
		out, _ := s.nodes["node3"].command(s.tb.Context(), "picket", "status", "--json").Output() // A warning sets the exit code.
		st = cluster.Status{}
		err := json.Unmarshal(out, &st)
		g, deadline := st.Group("web"), st.NodeNamed(owner).AddressDeadline
		if strings.Contains(deadline.Why, "Linux 6.6") {
			s.tb.Skip(deadline.Why)
		}
		if g.Owner == owner && g.State == "running" && g.Deadline.Covers == "services" && deadline.Armed {
			return "", err
		}
		return fmt.Sprintf("web is covered on %s: %+v, %+v", owner, g, deadline), err
	})
	if err != nil {
		s.tb.Fatal(err)
	}
	return st
}
