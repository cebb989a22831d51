package status

import (
	"context"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
)

// LocalOptions holds the dependencies of a Local.
type LocalOptions struct {
	cluster.Cluster
	Version string
	// UUID is set if the machine has a readable UUID.
	UUID bool
	// Links lists the interfaces that carry heartbeats.
	Links []string
	// Identity returns the certificate that this node uses.
	Identity func() *pki.Identity
	UDP      *udp.Service
	Reports  *Reports
	Log      *slog.Logger
	Observer cluster.Observer
	Realtime func() control.LocalRealtime
	Watchdog func() control.LocalWatchdog
	// HealthEndpoint returns the value for control.Local.HealthEndpoint. It may be nil.
	HealthEndpoint func() *control.LocalHealthEndpoint
	// Twins returns the value for control.Local.Twins: the nodes that a reserved disk cannot tell apart.
	Twins func(context.Context, state.State) []string
}

// Local measures this node's own machine, for the doctor and support commands.
type Local struct{ LocalOptions }

// Local returns this node's measurements, together with the details that it must request from each other node,
// such as clock offsets and MTUs.
func (r *Local) Local(ctx context.Context) (control.Local, error) {
	v, err := r.Observer.View(ctx)
	if err != nil {
		return control.Local{}, err
	}
	out := control.Local{
		Node:    string(r.Self()),
		Version: r.Version,
		PID:     os.Getpid(),
		AsOf:    time.Now(),
		UUID:    r.UUID,
		Sockets: []control.LocalSocket{},
		Dropped: map[string]uint64{},
		Peers:   []control.LocalPeer{},
	}
	id := r.Identity()
	out.CertFrom, out.CertUntil = id.From, id.Expires
	mtu := MTUs(r.Links)
	for _, l := range r.UDP.Status() {
		out.Sockets = append(out.Sockets, control.LocalSocket{
			Interface:  l.Interface,
			Addr:       l.Addr.String(),
			Open:       l.Open,
			Problem:    l.Problem,
			Sent:       l.Sent,
			SendErrors: l.SendErrors,
			MTU:        mtu[l.Interface],
		})
	}
	for _, c := range r.UDP.Counters().Dropped() {
		out.Dropped[string(c.Cause)] = c.Packets
	}
	out.Passwords, out.FenceCautions = UnusableFencePasswords(r.Self(), v.State, r.Log), fenceCautions(v.State)
	out.Realtime, out.Watchdog, out.Twins = r.Realtime(), r.Watchdog(), r.Twins(ctx, v.State)
	if r.HealthEndpoint != nil {
		out.HealthEndpoint = r.HealthEndpoint()
	}
	reports := r.Reports.Collect(ctx)
	for _, x := range v.State.Nodes {
		if x.Name == r.Self() {
			continue
		}
		p := control.LocalPeer{Name: string(x.Name), Version: x.ProductVersion(), Passwords: []control.LocalPassword{}}
		if a, ok := reports[x.Name]; ok {
			p.Answered, p.Passwords = true, a.Passwords
			half := a.Got.Sub(a.Sent) / 2
			p.ErrorMS = half.Milliseconds() + 1
			p.OffsetMS = a.WallMS - a.Sent.Add(half).UnixMilli()
		}
		out.Peers = append(out.Peers, p)
	}
	out.Paths = r.renderPaths(v, reports)
	return out, nil
}

// renderPaths describes each link from both ends: its state on this node, and the state that the peer reports.
func (r *Local) renderPaths(v core.View, reports map[ids.Node]Report) []control.LocalPath {
	out := []control.LocalPath{}
	ends := r.UDP.Destinations()
	for _, l := range v.Links {
		p := control.LocalPath{Peer: string(l.Peer), Interface: l.Interface, State: string(l.State), AgeMS: -1}
		if l.Age >= 0 {
			p.AgeMS = l.Age.Milliseconds()
		}
		i := slices.IndexFunc(ends, func(e udp.Destination) bool { return e.Peer == l.Peer && e.Interface == l.Interface })
		if i >= 0 {
			p.PeerInterface, p.PeerAddr = ends[i].Far.Interface, ends[i].Far.Addr.String()
			p.MTU = reports[l.Peer].MTU[p.PeerInterface]
			p.Back = peerLinkState(v, l.Peer, r.Self(), p.PeerInterface, l.Interface)
		}
		out = append(out, p)
	}
	return out
}

// peerLinkState returns the state of a peer's end of a link according to the peer's latest heartbeat, or "" if
// that heartbeat is too old or describes another path.
func peerLinkState(v core.View, peer, self ids.Node, peerNIC, ownNIC string) string {
	for _, x := range v.Peers {
		if x.Peer != peer || !x.Ever || x.Age > v.State.Config.Timing.Dead && x.Age > time.Second {
			continue
		}
		for _, l := range x.Beat.Links {
			if l.Peer == self && l.Interface == peerNIC && !l.IsRoutedElsewhere(ownNIC) {
				return string(l.State)
			}
		}
	}
	return ""
}

// UnusableFencePasswords returns the fence device passwords that node self may need but cannot use. The error texts
// contain no part of a password.
func UnusableFencePasswords(self ids.Node, s state.State, log *slog.Logger) []control.LocalPassword {
	out := []control.LocalPassword{}
	for _, nc := range s.Config.Nodes {
		for _, d := range nc.Fence {
			if nc.Name == self {
				continue
			}
			if err := devices.New(d, device.Params{Node: nc.Name, Log: log}).CheckPassword(); err != nil {
				out = append(out, control.LocalPassword{Node: string(nc.Name), Device: d.ID, Problem: err.Error()})
			}
		}
	}
	return out
}

func fenceCautions(s state.State) (out []string) {
	for _, nc := range s.Config.Nodes {
		for _, d := range nc.Fence {
			if c, ok := devices.New(d, device.Params{Node: nc.Name}).(device.Cautioner); ok {
				if text := c.Caution(); text != "" && !slices.Contains(out, text) {
					out = append(out, text)
				}
			}
		}
	}
	return out
}

// MTUs returns the MTU of every network interface, in bytes, by name. It also includes each of links under the
// name that node.yaml uses for it.
func MTUs(links []string) map[string]int {
	out := map[string]int{}
	list, err := net.Interfaces()
	if err != nil {
		return out
	}
	for _, i := range list {
		out[i.Name] = i.MTU
	}
	for _, name := range links {
		if _, known := out[name]; known {
			continue
		}
		if i, err := netif.ByName(name); err == nil {
			out[name] = i.MTU
		}
	}
	return out
}
