package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// Cut is the newest proof that a fence device cuts the power of its node. Fences are forgotten one day; this is not.
type Cut struct {
	Device string `json:"device"`
	Fence  uint64 `json:"fence"`
	At     int64  `json:"at"` // wall clock at which it was read off, ms; display only
	// Took is the time from the command until the machine was read off twice.
	Took time.Duration `json:"took"`
}

// cutWithin is how soon after it was read off a machine must have fallen silent. One that talked on and died later did
// not die of that device.
const cutWithin = 10 * time.Second

// Cuts reports whether an attempt was seen to cut the power: its device was told to, the machine was on before, off
// after it, and silent.
func (s *State) Cuts(f *Fence, a Attempt) bool {
	if !f.Proves(a) || a.Report.Sent == 0 || a.Report.AlreadyOff || f.Evidence == nil || f.Evidence.Kind == Rebooted {
		return false
	}
	last, end := a.DoneAt, a.End // of several power supplies the last one counts
	for _, o := range f.Attempts {
		if f.Proves(o) {
			last, end = max(last, o.DoneAt), max(end, o.End)
		}
	}
	if s.Knows(8) {
		return end > f.Confirmed || f.Evidence.Kind == PowerOff && f.Evidence.Waited <= f.Drain+cutWithin
	}
	return f.DoneAt-last <= (f.Drain + cutWithin).Milliseconds()
}

// Cut returns when a fence device of the configuration in force was last seen to cut its node's power, or nil.
func (n *Node) Cut(device string) *Cut {
	for i := range n.Cuts {
		if n.Cuts[i].Device == device {
			return &n.Cuts[i]
		}
	}
	return nil
}

// seeCuts remembers what a fence that is over has shown of its fence devices.
func (c ctx) seeCuts(fence uint64) {
	f := c.s.Fence(fence)
	if !c.knows(7) || f.Open() {
		return
	}
	n, nc := c.s.Node(f.Target.Node), c.s.Config.Node(f.Target.Node)
	if n == nil || nc == nil || f.ID < n.Admitted {
		return
	}
	for _, a := range f.Attempts {
		if !c.s.Cuts(f, a) {
			continue
		}
		is := nc.same(f.DeviceOf(&a))
		if is == nil {
			continue
		}
		cut := Cut{Device: is.ID, Fence: f.ID, At: a.DoneAt, Took: a.Report.Power}
		if old := n.Cut(cut.Device); old != nil && (old.Fence > cut.Fence || *old == cut) {
			continue
		}
		n = c.node(n.Name)
		n.Cuts = slices.DeleteFunc(slices.Clone(n.Cuts), func(o Cut) bool { return o.Device == cut.Device })
		n.Cuts = append(n.Cuts, cut)
		slices.SortFunc(n.Cuts, func(a, b Cut) int { return cmpString(a.Device, b.Device) })
	}
}

// keepCuts forgets the fence devices that left the configuration or changed, and follows those that have another id.
func (c ctx) keepCuts(was *Config) {
	for i := range c.s.Nodes {
		n := &c.s.Nodes[i]
		old, now := was.Node(n.Name), c.s.Config.Node(n.Name)
		var kept []Cut
		for _, cut := range n.Cuts {
			if old == nil || now == nil {
				break
			}
			is := now.same(old.Device(cut.Device))
			if is == nil || slices.ContainsFunc(kept, func(o Cut) bool { return o.Device == is.ID }) {
				continue
			}
			cut.Device = is.ID
			kept = append(kept, cut)
		}
		slices.SortFunc(kept, func(a, b Cut) int { return cmpString(a.Device, b.Device) })
		if !slices.Equal(kept, n.Cuts) {
			c.node(n.Name).Cuts = kept
		}
	}
}

// same returns the fence device of a node that has the options of d, first that of its id; nil for none.
func (n *NodeConfig) same(d *FenceDevice) *FenceDevice {
	if d == nil {
		return nil
	}
	if is := n.Device(d.ID); is != nil && is.SameOptions(*d) {
		return is
	}
	if i := slices.IndexFunc(n.Fence, d.SameOptions); i >= 0 {
		return &n.Fence[i]
	}
	return nil
}

// mayDrill refuses a drill of a node on which anything depends: it cuts the power for no need.
func (c ctx) mayDrill(n *Node, cmd FenceIntent) Result {
	if cmd.Drill == "" {
		return Result{}
	}
	not := func(what, why string) Result { return refuse(reason.RefusedOpen, "what", what, "why", why) }
	nc := c.s.Config.Node(n.Name)
	switch {
	case !c.knows(7):
		return Result{Refused: c.s.TooNew("a drill of a fence device", 7)}
	case nc == nil || nc.Device(cmd.Drill) == nil:
		return refuse(reason.RefusedUnknown, "what", "fence device", "name", clip(cmd.Drill))
	case cmd.Operator == "":
		return refuse(reason.RefusedIdle, "node", string(n.Name))
	case !n.Standby:
		return not("the state of the node", string(n.Name)+" is not on standby")
	case len(c.s.OwnedBoots(n.Name)) > 0:
		return not("the current group assignments", string(n.Name)+" still has groups")
	case slices.ContainsFunc(c.s.Fences, func(f Fence) bool { return f.Open() }):
		return not("an open fence", "a drill cannot start until it is confirmed")
	case c.s.PendingPower(n.Name):
		return not("a pending power command", "it may still take effect on "+string(n.Name))
	}
	return Result{}
}

// drilled are those of a node's fence devices that a fence uses: all, or the level that is drilled. Where that has left
// the configuration, the others have to prove the death.
func (f *Fence) drilled(all []FenceDevice) []FenceDevice {
	d := (&NodeConfig{Fence: all}).Device(f.Drill)
	if f.Drill == "" || d == nil {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(o FenceDevice) bool { return o.Level != d.Level })
}

// backFromDrill notes when a drilled machine was back.
func (c ctx) backFromDrill(up NodeUp) {
	for i := range c.s.Fences {
		f := &c.s.Fences[i]
		if f.Drill != "" && f.Back == 0 && f.Target.Node == up.Node && f.Target.Boot != up.Boot {
			c.fence(f.ID).Back = c.at
		}
	}
}

// DrillFails reports whether an attempt of a drill has ended without switching off what it should.
func (f *Fence) DrillFails() bool {
	return slices.ContainsFunc(f.Attempts, func(a Attempt) bool {
		return a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome != fencing.OutcomeOff
	})
}
