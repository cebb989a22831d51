//go:build integration && slow

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/comparison"
	"github.com/picket-ha/picket/integration/internal/keepalived"
	"github.com/picket-ha/picket/integration/internal/pacemaker"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// withoutDeadline is the timing of a cluster whose kernels do not support the address deadline.
const withoutDeadline = "{profile: default, address_deadline: off}"

// picketManager runs picket with BMCs, or else with "proof: expiry".
type picketManager struct {
	binary, timing string
	bmc            bool
}

func (picketManager) programs() []string        { return nil }
func (picketManager) isDaemon(name string) bool { return name == "picket" }

func (m picketManager) start(ctx context.Context, o netlab.Options) (*cluster.Cluster, error) {
	o.Picket = m.binary
	file := cluster.WithTiming(cluster.ConfigText(o.Nodes, "", ""), m.timing)
	if !m.bmc {
		file = cluster.WithAddressExpiry(file)
	}
	c, err := cluster.Form(ctx, cluster.Options{Lab: o, File: file})
	if err != nil || m.bmc || m.timing == withoutDeadline {
		return c, err
	}
	if err := cluster.PollUntil(ctx, 10*time.Second, func() (string, error) { return describeUnarmedNode(ctx, c) }); err != nil {
		return c, fmt.Errorf("%w with an address deadline: %w", netlab.ErrUnsupported, err)
	}
	return c, nil
}

// describeUnarmedNode returns the reason why a node has no address deadline. It returns "" if every node has one.
func describeUnarmedNode(ctx context.Context, c *cluster.Cluster) (string, error) {
	var status struct {
		Nodes []struct {
			Name     string
			Deadline struct {
				Armed bool
				Why   string
			} `json:"address_deadline"`
		}
	}
	out, err := c.Picket(ctx, c.Nodes[0], "status", "--json")
	if err := errors.Join(err, json.Unmarshal([]byte(out.Stdout), &status)); err != nil {
		return "", err
	}
	for _, n := range status.Nodes {
		if !n.Deadline.Armed {
			return n.Name + " has not armed it: " + n.Deadline.Why, nil
		}
	}
	return "", nil
}

func (m picketManager) awaitReady(ctx context.Context, l *comparedLab) (string, error) {
	s, err := l.AwaitHealthy(ctx, compareTimeout)
	return s.Leader, errors.Join(err, harness.MakeDaemonsRealtime())
}

func (picketManager) move(ctx context.Context, l *comparedLab, _, to string) error {
	_, err := l.PicketChecked(ctx, l.leader, "group", "move", cluster.WebGroup, "--to", to)
	return err
}

func (picketManager) restore(context.Context, *comparedLab, string, comparison.Event) error {
	return nil
}

// keepalivedManager runs keepalived. The first node is preferred, and takes the address back after each event.
type keepalivedManager struct{ keepalived.Config }

var defaultKeepalived = keepalivedManager{keepalived.Default}

// tunedKeepalived advertises at the given interval in seconds. The high priority of the first backup all but removes
// the skew time that it would otherwise wait. If two nodes become master at once, higher_prio_send_advert makes the
// winner announce the address again.
func tunedKeepalived(interval string) keepalivedManager {
	return keepalivedManager{keepalived.Config{Options: "version 3\n  higher_prio_send_advert true\n  advert_int " + interval, Priorities: [3]int{254, 253, 1}}}
}

func (keepalivedManager) programs() []string        { return []string{"keepalived"} }
func (keepalivedManager) isDaemon(name string) bool { return name == "keepalived" }

func (m keepalivedManager) start(ctx context.Context, o netlab.Options) (*cluster.Cluster, error) {
	return m.Start(ctx, o)
}

func (keepalivedManager) awaitReady(ctx context.Context, l *comparedLab) (string, error) {
	return "", errors.Join(l.awaitOwner(ctx, l.Nodes[0]), harness.MakePeerRealtime("keepalived -n"))
}

// move stops the master, which resigns by advertising priority 0.
func (keepalivedManager) move(ctx context.Context, l *comparedLab, from, _ string) error {
	return l.Lab.StopDaemon(ctx, from)
}

func (keepalivedManager) restore(ctx context.Context, l *comparedLab, node string, e comparison.Event) error {
	if e != comparison.Switchover {
		return nil
	}
	return l.Lab.StartDaemon(ctx, node)
}

// pacemakerManager runs Pacemaker and Corosync with fence_ipmilan, or else with fencing disabled.
type pacemakerManager struct {
	totem string
	bmc   bool
}

func (m pacemakerManager) programs() []string {
	list := []string{"corosync", "pacemakerd", "cibadmin", "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"}
	if m.bmc {
		list = append(list, "fence_ipmilan", "ipmitool")
	}
	return list
}

func (pacemakerManager) isDaemon(name string) bool {
	return name == "corosync" || strings.HasPrefix(name, "pacemaker")
}

func (m pacemakerManager) start(ctx context.Context, o netlab.Options) (*cluster.Cluster, error) {
	return pacemaker.StartWithAddress(ctx, o, m.totem, m.bmc)
}

// idleControllerScript prints the designated controller, and fails unless it is idle and all nodes have joined it.
// It asks each controller, because the CIB can go on listing a failed node as joined if that node was not fenced.
const idleControllerScript = `for node in node1 node2 node3; do
	crmadmin -S $node -t 1s | grep -qE 'S_IDLE|S_NOT_DC'
done
dc=$(crmadmin -D -t 2s | grep -o 'node[0-9]')
crmadmin -S $dc -t 2s | grep -q S_IDLE
echo $dc`

func (pacemakerManager) awaitReady(ctx context.Context, l *comparedLab) (dc string, err error) {
	// Corosync uses real-time scheduling by default, but cannot request it in the lab's user namespace.
	if err := errors.Join(harness.MakePeerRealtime("corosync -c"), l.awaitTakeover(ctx, "")); err != nil {
		return "", err
	}
	err = cluster.PollUntil(ctx, compareTimeout, func() (_ string, err error) {
		dc, err = runChecked(ctx, l.Lab, l.answering[0], "sh", "-ec", idleControllerScript)
		return "", err
	})
	return dc, err
}

func (pacemakerManager) move(ctx context.Context, l *comparedLab, _, to string) error {
	_, err := runChecked(ctx, l.Lab, l.leader, "crm_resource", "--move", "-r", "address", "-N", to)
	return err
}

func (pacemakerManager) restore(ctx context.Context, l *comparedLab, node string, e comparison.Event) error {
	script := pacemaker.StartScript + "sleep 1" // The daemons keep the processors busy while they start.
	if e == comparison.Switchover {
		script = "crm_resource --clear -r address"
	}
	_, err := runChecked(ctx, l.Lab, node, "sh", "-c", script)
	return err
}
