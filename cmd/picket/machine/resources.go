// Package machine acts on this machine for the core: it runs resources, feeds the watchdog, uses the fence
// devices of other nodes, and watches the links.
package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/netif"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
)

// ResourceOptions is what NewResources and NewInspector need.
type ResourceOptions struct {
	Self    ids.Node
	Boot    ids.Boot
	State   func() state.State
	OnEvent func(control.Event)
	Log     *slog.Logger
	// Run is a directory that a reboot clears. Kept is one that survives it, and is not mounted noexec, as /run
	// is on some distributions.
	Run, Kept string
	// Ask calls another node. It may be nil.
	Ask cluster.CallFunc
	// Shadow is kind.Node.Shadow.
	Shadow bool
}

// Resources runs the resources of this node. It keeps each one that it has made.
type Resources struct {
	*Inspector
	Copies *DuplicateDetector
	// Lend returns the owner's part of a resource of which each node has a copy. name describes it.
	Lend             func(c state.ResourceConfig, name string) resources.Resource
	formerOwnerAddrs hardwareAddrCache

	mu        sync.Mutex
	instances map[ids.Resource]*instance

	grants leaseGrants
}

// NewResources makes an empty set.
func NewResources(o ResourceOptions) *Resources {
	e := NewInspector(o)
	return &Resources{Inspector: e, Copies: newDuplicateDetector(o, e), instances: map[ids.Resource]*instance{}}
}

// instance is a resource of this node, with the configuration that it was made from.
type instance struct {
	config   state.ResourceConfig
	resource resources.Resource
	// failedOp is the operation that failed last; empty after one that succeeded.
	failedOp atomicString
	// lastStart and stopping are the newest requests of each kind.
	lastStart, lastStop atomic.Pointer[resources.Request]
	// claim asks the cluster to give a disk to this node. It is that of the newest operation that may mount or
	// check one.
	claim atomic.Pointer[driver.Claim]
	// formerOwner is the node that ran the resource when it was last prepared here.
	formerOwner atomicString
	// occupant is what somebody else has in the place of this resource.
	occupant occupant
	// mayBeRunning says that the newest operation was not a stop that went well.
	mayBeRunning atomic.Bool
	// activeOps counts the operations under way; guarded by Resources.mu.
	activeOps int
}

// atomicString may be read and written by several goroutines.
type atomicString struct{ v atomic.Pointer[string] }

// Load returns the string; empty before the first Store.
func (l *atomicString) Load() string {
	if s := l.v.Load(); s != nil {
		return *s
	}
	return ""
}

// Store sets the string.
func (l *atomicString) Store(s string) { l.v.Store(&s) }

// acquireInstance returns the resource of a configuration. It makes a new one when the parameters have changed. The caller
// passes it to release afterwards.
func (r *Resources) acquireInstance(c state.ResourceConfig) (*instance, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.instances[c.ID]
	if old != nil && kinds.CanReuse(old.config, c) {
		old.activeOps++
		return old, nil
	}
	x, err := r.newInstance(c, old)
	if err != nil {
		return nil, err
	}
	if old != nil {
		_ = old.close()
	}
	r.instances[c.ID], x.activeOps = x, 1
	return x, nil
}

// releaseInstance ends the use of an instance.
func (r *Resources) releaseInstance(x *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x.activeOps--
}

// errUnknownKind is the error of a resource whose kind this version does not have.
var errUnknownKind = errors.New("has a type that this version does not support: upgrade picket on this node")

// newInstance makes a resource that replaces old, which may be nil.
func (r *Resources) newInstance(c state.ResourceConfig, old *instance) (*instance, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return nil, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	x := &instance{config: c}
	if c.Copies != "" {
		x.resource = r.Lend(c, r.Name(c))
		return x, nil
	}
	env := r.nodeEnv()
	env.Claim = x.claimDisk
	env.KnownNames = func() []state.Claim { return recordedDiskClaims(r.opts.State(), c) }
	env.MayRepair = func() bool { return r.mayRepair(x) }
	env.GrantedUntil = func() time.Duration { return r.grantedUntil(x) }
	env.OnRestored = func(b kind.Restored) { r.reportRestored(x, b) }
	env.OnBlocked = func(who string) { r.reportBlocker(x, who) }
	env.FormerMACs = func(ctx context.Context) []net.HardwareAddr {
		if from := x.formerOwner.Load(); from != "" && r.opts.Ask != nil {
			return r.formerOwnerAddrs.get(ctx, ids.Node(from), r.opts.Ask)
		}
		return nil
	}
	if old != nil {
		env.Previous = old.resource
	}
	var err error
	x.resource, err = k.New(c, env)
	return x, err
}

// close releases what the resource keeps open. The service itself goes on.
func (x *instance) close() error {
	if c, ok := x.resource.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Announce tells the network again where the addresses on an interface are. The interface may have another name
// in the cluster file.
func (r *Resources) Announce(iface string) {
	if i, err := netif.ByName(iface); err == nil {
		iface = i.Name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.instances {
		if a, ok := x.resource.(resources.Announcer); ok {
			a.AnnounceOn(iface)
		}
	}
}

// Close releases what is open. Services go on.
func (r *Resources) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for _, x := range r.instances {
		errs = append(errs, x.close())
	}
	return errors.Join(append(errs, r.Inspector.Close())...)
}

// claimDisk asks the cluster for a disk that is about to be mounted, or is mounted.
func (x *instance) claimDisk(ctx context.Context, names []state.Claim) error {
	claim := x.claim.Load()
	if claim == nil {
		return errors.New("no cluster connection is available to authorize claiming the disk")
	}
	return (*claim)(ctx, state.Disk{Resource: x.config.ID, Device: x.config.Device(), Claims: names})
}

// recordedDiskClaims are the names of a resource's disk in the log, whoever has the disk.
func recordedDiskClaims(s state.State, c state.ResourceConfig) []state.Claim {
	for _, g := range s.Groups {
		for _, d := range g.Disks {
			if d.Resource == c.ID && d.Device == c.Device() && d.Waits == "" {
				return d.Claims
			}
		}
	}
	return nil
}

// claimBeforeStart asks for the disk that an agent or a script is about to mount. picket's own file systems ask
// for theirs when they have found the device.
func claimBeforeStart(ctx context.Context, c state.ResourceConfig, claim driver.Claim) error {
	device := c.Device()
	if device == "" || c.Filesystem != nil {
		return nil
	}
	names, err := filesystem.DeviceClaims(ctx, device)
	if err != nil || len(names) == 0 {
		return err
	}
	return claim(ctx, state.Disk{Resource: c.ID, Device: device, Claims: names})
}

// Look identifies the devices of some resources, as far as they are present.
func (r *Resources) Look(ctx context.Context, list []state.ResourceConfig) (out []state.Disk) {
	for _, c := range list {
		names, err := filesystem.DeviceClaims(ctx, c.Device())
		if err != nil {
			return out // the start reports it
		}
		if len(names) > 0 {
			out = append(out, state.Disk{Resource: c.ID, Device: c.Device(), Claims: names})
		}
	}
	return out
}

// leaseGrants says, for each group, until when its resources may extend what expires.
type leaseGrants struct {
	mu     sync.Mutex
	expiry map[ids.Group]time.Duration // readings of CLOCK_BOOTTIME
}

// extender is a resource that ends by itself unless it is extended, such as an address with a lifetime.
type extender interface{ Extend() }

// Extend passes a new grant of the lease on to the resources of some groups.
func (r *Resources) Extend(until time.Duration, groups []ids.Group) {
	r.grants.mu.Lock()
	if r.grants.expiry == nil {
		r.grants.expiry = map[ids.Group]time.Duration{}
	}
	extended := map[ids.Group]bool{}
	for _, g := range groups {
		r.grants.expiry[g], extended[g] = until, true
	}
	r.grants.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.instances {
		if t, ok := x.resource.(extender); ok {
			if req := x.lastStart.Load(); req != nil && extended[req.Group] {
				t.Extend()
			}
		}
	}
}

// grantedUntil is when the newest grant for a resource ends.
func (r *Resources) grantedUntil(x *instance) time.Duration {
	req := x.lastStart.Load()
	if req == nil {
		return 0
	}
	r.grants.mu.Lock()
	defer r.grants.mu.Unlock()
	return r.grants.expiry[req.Group]
}

// mayRepair reports whether a resource may put back by itself what somebody removed.
func (r *Resources) mayRepair(x *instance) bool {
	req := x.lastStart.Load()
	return req != nil && isStillOwned(r.opts.State(), r.opts.Self, *req)
}

// isStillOwned reports whether the node still owns the group under the epoch of that start, and nobody has taken
// it out of picket's management.
func isStillOwned(s state.State, self ids.Node, start resources.Request) bool {
	g := s.Group(start.Group)
	return g != nil && g.Owner.Node == self && g.Epoch == start.Epoch && !s.IsUnmanaged(g) &&
		(g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted)
}

// reportRestored says that somebody had removed an address, who that may have been, and how to prevent it.
func (r *Resources) reportRestored(x *instance, b kind.Restored) {
	req := x.lastStart.Load()
	if req == nil {
		return
	}
	m := linkmon.ManagerOf(b.Interface)
	r.report(*req, true, reason.New(reason.ResourcePutBack,
		"what", x.resource.Describe(),
		"who", m.Suspect(),
		"remedy", m.Remedy(b.Interface),
		"times", strconv.Itoa(b.Times),
		"most", strconv.Itoa(b.Most),
		"within", b.Window(),
	))
}
