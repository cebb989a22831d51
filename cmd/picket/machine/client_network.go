package machine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/netif"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/resources/ip"
)

// connectivityTracker is what this node sees of the clients' network: which ping nodes answer, and which NICs with service
// addresses have a carrier. It only collects; the leader compares.
type connectivityTracker struct {
	mu                sync.Mutex
	pings             ping.View
	hasCarrier        map[string]bool // carrier
	heartbeatsBlocked []string
	absent            map[string]bool
	groupCreated      []string // by their groups, where those run
	adminDown         []string // set down
	post              func(core.Connectivity)
	announce          func(nic string) // called when its carrier is back
}

// snapshot is what this node reports now. The lock is held.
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

func (w *connectivityTracker) setPingResults(v ping.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pings = v
	w.post(w.snapshot())
}

// handleNICEvent handles an event of such a NIC.
func (w *connectivityTracker) handleNICEvent(e linkmon.Event) {
	if w.updateCarrier(e) {
		w.announce(e.Interface)
	}
}

// updateCarrier reports the carrier of a NIC, and returns whether it has just come back.
func (w *connectivityTracker) updateCarrier(e linkmon.Event) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	up, known := w.hasCarrier[e.Interface]
	if delete(w.absent, e.Interface); !e.Present && slices.Contains(w.groupCreated, e.Interface) {
		delete(w.hasCarrier, e.Interface)
		known = false
	} else if !e.Present {
		w.absent[e.Interface] = true
	}
	if w.adminDown = slices.DeleteFunc(w.adminDown, func(nic string) bool { return nic == e.Interface }); e.Present && !e.Up && !e.Carrier {
		w.adminDown = append(w.adminDown, e.Interface)
	}
	if e.Present || known { // of a NIC that was never here the carrier is unknown
		w.hasCarrier[e.Interface] = e.Carrier
	}
	w.post(w.snapshot())
	return known && !up && e.Carrier
}

// retainNICs forgets all other NICs. Those that are made are not missed.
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

// pingConfig says which ping nodes a member asks. A witness owns nothing, so it asks none.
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

// virtualIPNICs lists the interfaces of service addresses, as many as can be watched.
func virtualIPNICs(s state.State) []string {
	var out []string
	for _, g := range s.Config.Groups {
		for _, r := range g.Resources {
			if r.IP != nil && !slices.Contains(out, r.IP.Interface) {
				out = append(out, r.IP.Interface)
			}
		}
	}
	slices.Sort(out)
	return out[:min(len(out), linkmon.MaxInterfaces)]
}

// groupCreatedNICs lists the interfaces of service addresses that come behind one of resource-agents' iface agents, which make a VLAN,
// bridge or macvlan where the group starts, and take it away where it stops.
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

// ClientNetwork watches the clients' network as the cluster file says.
type ClientNetwork struct {
	self    ids.Node
	state   func() state.State
	clock   func() time.Duration
	log     *slog.Logger
	tracker *connectivityTracker
	changed chan struct{}
}

// SetHeartbeatBlockedNICs sets the NICs on which TCP passes and heartbeats do not, sorted.
func (c *ClientNetwork) SetHeartbeatBlockedNICs(nics []string) {
	w := c.tracker
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.heartbeatsBlocked, nics) {
		w.heartbeatsBlocked = nics
		w.post(w.snapshot())
	}
}

// NewClientNetwork passes what it sees to post.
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

// Changed makes Follow read the configuration again.
func (c *ClientNetwork) Changed() {
	cluster.Wake(c.changed)
}

// Follow watches until ctx ends.
func (c *ClientNetwork) Follow(ctx context.Context) error {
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

// watchCarriers follows the carriers of these NICs until the returned function is called.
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
