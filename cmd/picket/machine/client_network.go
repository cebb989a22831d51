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

// watcher is what this node sees of the clients' network: which ping nodes answer, and which NICs with service
// addresses have a carrier. It only collects; the leader compares.
type watcher struct {
	mu       sync.Mutex
	pings    ping.View
	nics     map[string]bool // carrier
	walled   []string
	absent   map[string]bool
	made     []string // by their groups, where those run
	off      []string // set down
	post     func(core.Connectivity)
	announce func(nic string) // called when its carrier is back
}

// reach is what this node reports now. The lock is held.
func (w *watcher) reach() core.Connectivity {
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
	r.Err, r.Walled = w.pings.Err, w.walled
	for nic, up := range w.nics {
		if up {
			r.Up = append(r.Up, nic)
		} else {
			r.Down = append(r.Down, nic)
		}
		if slices.Contains(w.off, nic) {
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

func (w *watcher) pinged(v ping.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pings = v
	w.post(w.reach())
}

// changed handles an event of such a NIC.
func (w *watcher) changed(e linkmon.Event) {
	if w.carrier(e) {
		w.announce(e.Interface)
	}
}

// carrier reports the carrier of a NIC, and returns whether it has just come back.
func (w *watcher) carrier(e linkmon.Event) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	up, was := w.nics[e.Interface]
	if delete(w.absent, e.Interface); !e.Present && slices.Contains(w.made, e.Interface) {
		delete(w.nics, e.Interface)
		was = false
	} else if !e.Present {
		w.absent[e.Interface] = true
	}
	if w.off = slices.DeleteFunc(w.off, func(nic string) bool { return nic == e.Interface }); e.Present && !e.Up && !e.Carrier {
		w.off = append(w.off, e.Interface)
	}
	if e.Present || was { // of a NIC that was never here the carrier is unknown
		w.nics[e.Interface] = e.Carrier
	}
	w.post(w.reach())
	return was && !up && e.Carrier
}

// only forgets all other NICs. Those that are made are not missed.
func (w *watcher) only(nics, made []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.made = made
	for nic := range w.nics {
		if !slices.Contains(nics, nic) {
			delete(w.nics, nic)
		}
	}
	maps.DeleteFunc(w.absent, func(nic string, _ bool) bool { return !slices.Contains(nics, nic) })
	w.post(w.reach())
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

// serviceNICs lists the interfaces of service addresses, as many as can be watched.
func serviceNICs(s state.State) []string {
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

// madeNICs lists the interfaces of service addresses that come behind one of resource-agents' iface agents, which make a VLAN,
// bridge or macvlan where the group starts, and take it away where it stops.
func madeNICs(s state.State) (out []string) {
	for _, g := range s.Config.Groups {
		made := false
		for _, r := range g.Resources {
			if made = made || r.OCF != nil && strings.HasPrefix(r.OCF.Agent, "iface-"); made && r.IP != nil {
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
	watcher *watcher
	changed chan struct{}
}

// Walled sets the NICs on which TCP passes and heartbeats do not, sorted.
func (c *ClientNetwork) Walled(nics []string) {
	w := c.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.walled, nics) {
		w.walled = nics
		w.post(w.reach())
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
		watcher: &watcher{nics: map[string]bool{}, absent: map[string]bool{}, post: post, announce: o.Announce},
	}
}

// Changed makes Follow read the configuration again.
func (c *ClientNetwork) Changed() {
	cluster.Wake(c.changed)
}

// Follow watches until ctx ends.
func (c *ClientNetwork) Follow(ctx context.Context) error {
	pings, err := ping.New(ping.Options{Logger: c.log, Clock: c.clock, OnChange: c.watcher.pinged})
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = pings.Run(ctx) })
	var watched, making []string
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
		if nics, made := serviceNICs(s), madeNICs(s); role == state.Member && !(slices.Equal(nics, watched) && slices.Equal(made, making)) {
			stop()
			c.watcher.only(nics, made)
			stop = c.watch(ctx, &wg, nics)
			watched, making = nics, made
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.changed:
		}
	}
}

// watch follows the carriers of these NICs until the returned function is called.
func (c *ClientNetwork) watch(ctx context.Context, wg *sync.WaitGroup, nics []string) func() {
	if len(nics) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	wg.Go(func() {
		defer close(done)
		opt := linkmon.Options{Interfaces: nics, Logger: c.log, OnEvent: c.watcher.changed, OnTouch: ip.NotifyNetworkChange}
		err := linkmon.Run(ctx, opt)
		if err != nil {
			c.log.Error("failed to monitor the interfaces that carry virtual IPs", "code", reason.NetworkWatchFailed, "err", err)
		}
	})
	return func() { cancel(); <-done }
}
