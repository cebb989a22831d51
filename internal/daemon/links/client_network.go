package links

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
	"github.com/picket-ha/picket/resources/ip"
)

// connectivityTracker holds this node's view of the client network: which ping nodes respond, and which NICs
// for virtual IPs have a carrier. It only collects these facts. The leader compares the facts of all nodes.
type connectivityTracker struct {
	mu         sync.Mutex
	pings      ping.View
	hasCarrier map[string]bool // by NIC name
	// heartbeatsBlocked lists the NICs on which TCP passes but heartbeats do not.
	heartbeatsBlocked []string
	absent            map[string]bool
	groupCreated      []string // NICs that exist only where their group runs
	adminDown         []string // NICs that are administratively down
	post              func(core.Connectivity)
	announce          func(nic string) // called when a NIC regains its carrier
}

// snapshot returns the connectivity that this node currently reports. The caller must hold w.mu.
func (w *connectivityTracker) snapshot() core.Connectivity {
	var r core.Connectivity
	for _, t := range w.pings.Targets {
		switch {
		case !t.Known:
		case t.Reached:
			r.Reached = append(r.Reached, t.Name)
		default:
			r.Missing = append(r.Missing, t.Name)
		}
	}
	r.Err, r.Walled = w.pings.Err, w.heartbeatsBlocked
	for nic, up := range w.hasCarrier {
		if up {
			r.Up = append(r.Up, nic)
		} else {
			r.Down = append(r.Down, nic)
		}
		if slices.Contains(w.adminDown, nic) {
			r.Off = append(r.Off, nic)
		}
	}
	if r.Absent = slices.Collect(maps.Keys(w.absent)); len(r.Absent) > 0 {
		r.NICs = netif.Names()
	}
	for _, list := range [][]string{r.Reached, r.Missing, r.Up, r.Down, r.Off, r.Absent} {
		slices.Sort(list)
	}
	return r
}

// setPingResults records the latest results of the pings and posts a new report.
func (w *connectivityTracker) setPingResults(v ping.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pings = v
	w.post(w.snapshot())
}

// handleNICEvent records an event of a NIC for virtual IPs. If the NIC has regained its carrier, its addresses
// are announced again.
func (w *connectivityTracker) handleNICEvent(e linkmon.Event) {
	if w.updateCarrier(e) {
		w.announce(e.Interface)
	}
}

// updateCarrier records the state of a NIC and posts a new report. It reports whether the NIC has just regained
// its carrier.
func (w *connectivityTracker) updateCarrier(e linkmon.Event) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	up, known := w.hasCarrier[e.Interface]
	switch {
	case e.Present:
		delete(w.absent, e.Interface)
	case slices.Contains(w.groupCreated, e.Interface): // It is expected to be missing until its group starts.
		delete(w.absent, e.Interface)
		delete(w.hasCarrier, e.Interface)
		known = false
	default:
		w.absent[e.Interface] = true
	}
	w.adminDown = slices.DeleteFunc(w.adminDown, func(nic string) bool { return nic == e.Interface })
	if e.Present && !e.Up && !e.Carrier {
		w.adminDown = append(w.adminDown, e.Interface)
	}
	if e.Present || known { // The carrier of a NIC that has never existed is unknown.
		w.hasCarrier[e.Interface] = e.Carrier
	}
	w.post(w.snapshot())
	return known && !up && e.Carrier
}

// retainNICs forgets every NIC that is not in nics, and posts a new report. The NICs in groupCreated are not
// reported as absent when they do not exist.
func (w *connectivityTracker) retainNICs(nics, groupCreated []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.groupCreated = groupCreated
	for nic := range w.hasCarrier {
		if !slices.Contains(nics, nic) {
			delete(w.hasCarrier, nic)
		}
	}
	maps.DeleteFunc(w.absent, func(nic string, _ bool) bool { return !slices.Contains(nics, nic) })
	w.post(w.snapshot())
}

// pingConfig returns the ping configuration for a node with the given role. A witness node runs no groups, so
// it pings nothing.
func pingConfig(s state.State, role state.Role) ping.Config {
	c := s.Config.Connectivity
	if c == nil || role != state.Member {
		return ping.Config{}
	}
	out := ping.Config{Interface: c.Interface, Interval: c.Interval, Timeout: c.Timeout}
	for _, t := range c.Targets {
		out.Targets = append(out.Targets, ping.Target{Name: t.Name, Addrs: t.Addrs})
	}
	return out
}

// virtualIPNICs returns the sorted names of the interfaces that carry virtual IPs, limited to the number that
// can be watched and reported.
func virtualIPNICs(s state.State) []string {
	names := map[string]bool{}
	for _, g := range s.Config.Groups {
		for _, r := range g.Resources {
			if r.IP != nil {
				names[r.IP.Interface] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))[:min(len(names), linkmon.MaxInterfaces)]
}

// groupCreatedNICs returns the interfaces of the virtual IPs that follow one of the iface agents of
// resource-agents in their group. Such an agent creates a VLAN, bridge or macvlan when the group starts, and
// removes it when the group stops.
func groupCreatedNICs(s state.State) (out []string) {
	for _, g := range s.Config.Groups {
		afterIfaceAgent := false
		for _, r := range g.Resources {
			if afterIfaceAgent = afterIfaceAgent || r.OCF != nil && strings.HasPrefix(r.OCF.Agent, "iface-"); afterIfaceAgent && r.IP != nil {
				out = append(out, r.IP.Interface)
			}
		}
	}
	return out
}

// ClientNetwork monitors this node's connection to the client network: the ping nodes of the cluster
// configuration, and the NICs that carry virtual IPs.
type ClientNetwork struct {
	self    ids.Node
	state   func() state.State
	clock   func() time.Duration
	log     *slog.Logger
	tracker *connectivityTracker
	changed chan struct{}
}

// SetHeartbeatBlockedNICs sets the NICs on which TCP passes but heartbeats do not. The list must be sorted.
func (c *ClientNetwork) SetHeartbeatBlockedNICs(nics []string) {
	w := c.tracker
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.heartbeatsBlocked, nics) {
		w.heartbeatsBlocked = nics
		w.post(w.snapshot())
	}
}

// NewClientNetwork returns a ClientNetwork that passes each connectivity report to post. Monitoring begins when
// Follow is called.
func NewClientNetwork(o LinkOptions, post func(core.Connectivity)) *ClientNetwork {
	return &ClientNetwork{
		self:    o.Self,
		state:   o.State,
		clock:   o.Clock,
		log:     o.Log,
		changed: make(chan struct{}, 1),
		tracker: &connectivityTracker{hasCarrier: map[string]bool{}, absent: map[string]bool{}, post: post, announce: o.Announce},
	}
}

// NotifyConfigChanged causes Follow to read the cluster configuration again.
func (c *ClientNetwork) NotifyConfigChanged() {
	cluster.Wake(c.changed)
}

// MonitorConnectivity monitors the ping nodes and the NICs until ctx is done.
func (c *ClientNetwork) MonitorConnectivity(ctx context.Context) error {
	pings, err := ping.New(ping.Options{Logger: c.log, Clock: c.clock, OnChange: c.tracker.setPingResults})
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = pings.Run(ctx) })
	var watched, watchedCreated []string
	stop := func() {}
	defer func() { stop() }()
	for {
		s := c.state()
		role := state.Witness
		if x := s.Node(c.self); x != nil {
			role = x.Role
		}
		if err := pings.SetConfig(pingConfig(s, role)); err != nil {
			c.log.Error("failed to apply the list of ping nodes", "code", reason.SettingsNotApplied, "err", err)
		}
		if nics, created := virtualIPNICs(s), groupCreatedNICs(s); role == state.Member && !(slices.Equal(nics, watched) && slices.Equal(created, watchedCreated)) {
			stop()
			c.tracker.retainNICs(nics, created)
			stop = c.watchCarriers(ctx, &wg, nics)
			watched, watchedCreated = nics, created
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.changed:
		}
	}
}

// watchCarriers monitors the carriers of the given NICs until the returned function is called or ctx is done.
func (c *ClientNetwork) watchCarriers(ctx context.Context, wg *sync.WaitGroup, nics []string) func() {
	if len(nics) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	wg.Go(func() {
		defer close(done)
		opt := linkmon.Options{Interfaces: nics, Logger: c.log, OnEvent: c.tracker.handleNICEvent, OnTouch: ip.NotifyNetworkChange}
		err := linkmon.Run(ctx, opt)
		if err != nil {
			c.log.Error("failed to monitor the interfaces that carry virtual IPs", "code", reason.NetworkWatchFailed, "err", err)
		}
	})
	return func() { cancel(); <-done }
}
