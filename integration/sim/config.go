package sim

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// groupName returns the name of the i-th group. There are four names.
func groupName(i int) ids.Group { return ids.Group([]string{"db", "web", "mail", "ftp"}[i%4]) }

// baseConfig returns the cluster configuration that follows from the world's options. Each regular group has
// two addresses and may run on every member, and group i prefers member i.
func (w *World) baseConfig() state.Config {
	c := state.Config{Cluster: "sim", Timing: w.timing()}
	var members []ids.Node
	for _, m := range w.machines {
		c.Nodes = append(c.Nodes, state.NodeConfig{
			Name: m.name,
			Fence: []state.FenceDevice{{
				ID:    deviceID,
				Level: 1,
				IPMI:  &state.IPMIOpts{Host: "bmc-" + string(m.name), Port: 623, User: "picket", Privilege: "OPERATOR", Suite: 17},
			}},
		})
		if m.role == state.Member {
			members = append(members, m.name)
		}
	}
	for i := range c.Nodes {
		if w.opt.Outlets {
			c.Nodes[i].Fence = append(c.Nodes[i].Fence, secondOutletConfig(c.Nodes[i].Fence[0]))
		}
		if w.opt.Watchdog {
			c.Nodes[i].Watchdog = &state.WatchdogConfig{}
			if c.Nodes[i].Name == w.opt.Longer {
				c.Nodes[i].Watchdog.Timeout = longWatchdogTimeout
			}
		}
	}
	if w.opt.Any {
		c.WatchdogEvidence = state.EvidenceAny
	}
	for i := range min(w.opt.Groups, 4) {
		g := state.GroupConfig{
			Name:            groupName(i),
			Failback:        w.opt.Failback,
			StartTimeout:    2 * time.Second,
			StopTimeout:     cmp.Or(w.opt.Stop, time.Second),
			ConnectionDrain: w.opt.ConnectionDrain,
		}
		for j := range members {
			g.Nodes = append(g.Nodes, members[(i+j)%len(members)])
		}
		for k := range 2 {
			addr := netip.AddrFrom4([4]byte{192, 168, byte(60 + i), byte(200 + k)})
			g.Resources = append(g.Resources, state.ResourceConfig{
				ID:      ids.Resource("ip:" + addr.String()),
				Monitor: 2 * time.Second,
				IP:      &state.IPResource{Prefix: netip.PrefixFrom(addr, 24), Interface: "eth0"},
			})
		}
		c.Groups = append(c.Groups, g)
	}
	w.addDatabaseToConfig(&c)
	w.applyDeviceHosts(&c)
	w.addSharedDisks(&c)
	w.addPolicies(&c)
	w.addExtraGroups(&c, members)
	w.addAddressExpiry(&c)
	w.addClientChecks(&c)
	if w.opt.Adjust != nil {
		w.opt.Adjust(&c)
	}
	sortGroups(&c)
	return c
}

// sortGroups sorts the groups by name, as a configuration requires.
func sortGroups(c *state.Config) {
	slices.SortFunc(c.Groups, func(a, b state.GroupConfig) int { return cmp.Compare(a.Name, b.Name) })
}

// daemonVersion returns the version that the machine's current process announces.
func (w *World) daemonVersion(m *machine) string {
	switch {
	case m.hasOutdatedProgram:
		return fmt.Sprintf("sim+format%d", w.opt.SkippedFormat)
	case w.opt.Older && m.startCounter == 1:
		return fmt.Sprintf("sim+format%d", state.OldestWorkingFormat)
	}
	return state.VersionWithFormat("sim")
}

// finalizeUpgrade simulates an operator who finalizes an upgrade soon after the last node has the new version,
// and who repeats the command if it is lost.
func (w *World) finalizeUpgrade() {
	w.after(w.randomDuration(0, 2*time.Second), func() {
		if to := w.ledger.head.AvailableFormatUpgrade(); to != 0 {
			w.submitOperatorCommand(state.Raise{To: to})
			w.after(time.Second, w.finalizeUpgrade)
		}
	})
}

// bootstrapLog writes the initial Raft log, which admits the nodes and sets the configuration, to the machines'
// disks. With Options.Grow, only the first machine receives it.
func (w *World) bootstrapLog() {
	w.ledger = ledger{digests: map[uint64]string{}}
	var conf []core.Server
	for _, m := range w.machines {
		if m.index == 0 || !w.opt.Grow {
			conf = append(conf, core.Server{Name: m.name, Voter: m.role != state.ReplicaOnly})
		}
	}
	log := []entry{{servers: conf}}
	add := func(c state.Command) {
		b, err := state.Encode(state.Entry{Cmd: c})
		if err != nil {
			w.violationf("the beginning of the log does not encode: %v", err)
		}
		log = append(log, entry{cmd: b})
	}
	switch {
	case w.opt.SkippedFormat != 0:
		add(state.Raise{To: w.opt.SkippedFormat})
	case w.opt.Unfinalized, w.opt.Older:
		add(state.Raise{To: state.OldestWorkingFormat})
	default:
		add(state.Raise{To: state.Format})
	}
	for i, m := range w.machines {
		mint, admit := m.joinCommands()
		if i > 0 {
			add(mint)
		}
		add(admit)
	}
	if w.opt.Pair != "" {
		add(state.WitnessSet{Address: w.opt.Pair, Operator: "root"})
	}
	add(state.ConfigSet{Config: w.baseConfig(), Operator: "root"})
	for i := range log {
		log[i].term, log[i].index = 1, uint64(i+1)
	}
	w.maxTerm = 1
	for _, m := range w.machines {
		if m.index == 0 || !w.opt.Grow {
			m.disk.term, m.disk.log = 1, append([]entry(nil), log...)
		}
	}
}

// joinCommands returns the commands that create a join token and admit the machine with it.
func (m *machine) joinCommands() (state.TokenMint, state.NodeAdmit) {
	hash := strings.Repeat(fmt.Sprintf("%02x", (m.index+1+4*m.rejoinAttempts)%256), 32)
	a := state.NodeAdmit{Name: m.name, Role: m.role, TokenHash: hash}
	for k := range m.nics {
		addr := fmt.Sprintf("10.0.%d.%d", k, m.index+1)
		if m.w.opt.Routed {
			addr = fmt.Sprintf("10.%d.%d.1", (k+m.index)%2, m.index)
		}
		a.Links = append(a.Links, state.LinkAddr{Interface: nicName(k), Addr: addr})
	}
	return state.TokenMint{Hash: hash, Expires: 1 << 50, By: "root"}, a
}

// applyRandomConfig applies a random variation of the base configuration. The base configuration is applied again
// after a random time, and at the end of the run.
func (w *World) applyRandomConfig() {
	w.applyConfig(w.randomConfigVariation())
	w.after(w.randomFaultDuration(), func() { w.applyConfig(w.baseConfig()) })
}

// randomConfigVariation returns the base configuration with one change: it removes a group, removes a resource,
// moves a resource to another group, changes a resource's parameters, or reverses a group's node preference.
func (w *World) randomConfigVariation() state.Config {
	c := w.baseConfig()
	i := w.rng.IntN(len(c.Groups))
	g := &c.Groups[i]
	switch w.rng.IntN(6) {
	case 0:
		removeGroup(&c, i)
	case 1:
		g.Resources = g.Resources[:1]
	case 2:
		g.Resources = g.Resources[1:]
	case 3:
		slices.Reverse(g.Nodes)
		g.Failback = !g.Failback
	case 4:
		moveLastResource(&c, i, &c.Groups[(i+1)%len(c.Groups)])
	case 5:
		g.Resources = slices.Clone(g.Resources)
		ip := *g.Resources[0].IP
		ip.Interface += "x"
		g.Resources[0].IP = &ip
	}
	return c
}

// moveLastResource moves the last resource of group number from to another group, unless it is the only
// resource.
func moveLastResource(c *state.Config, from int, to *state.GroupConfig) {
	g := &c.Groups[from]
	if last := len(g.Resources) - 1; to != g && last > 0 {
		to.Resources = append(slices.Clone(to.Resources), g.Resources[last])
		g.Resources = g.Resources[:last]
	}
}

// applyConfig submits a cluster configuration as an operator would.
func (w *World) applyConfig(c state.Config) {
	w.submitOperatorCommand(state.ConfigSet{Base: w.ledger.head.Revision, Config: w.withSource(c), Operator: "root"})
}

// hasBaseConfig reports whether the active configuration equals baseConfig in every field that the simulator's
// faults change.
func (w *World) hasBaseConfig() bool {
	same := func(a, b state.NodeConfig) bool {
		return slices.EqualFunc(a.Fence, b.Fence, func(x, y state.FenceDevice) bool { return *x.IPMI == *y.IPMI })
	}
	if !slices.EqualFunc(w.ledger.head.Config.Nodes, w.baseConfig().Nodes, same) {
		return false
	}
	return slices.EqualFunc(w.ledger.head.Config.Groups, w.baseConfig().Groups, func(a, b state.GroupConfig) bool {
		return a.Name == b.Name && a.Failback == b.Failback && slices.Equal(a.Nodes, b.Nodes) &&
			slices.EqualFunc(a.Resources, b.Resources, func(x, y state.ResourceConfig) bool {
				return x.ID == y.ID && x.Device() == y.Device() && x.RenewalLifetime() == y.RenewalLifetime()
			})
	})
}
