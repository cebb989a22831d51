// Package machine runs this node's resources and enforces their deadlines. The decisions behind these actions are
// made in consensus/core and consensus/lease.
package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
)

// ResourceOptions holds the parameters of NewResources and NewInspector.
type ResourceOptions struct {
	Self    ids.Node
	Boot    ids.Boot
	State   func() state.State
	OnEvent func(control.Event)
	Log     *slog.Logger
	// Run is a directory that a reboot clears. Kept is a directory that survives a reboot and is not mounted
	// noexec, unlike /run on some distributions.
	Run, Kept string
	// Ask makes a remote call to another node. It may be nil.
	Ask cluster.CallFunc
	// Shadow is true in shadow mode. It is passed to resources as kind.Node.Shadow.
	Shadow bool
	// Deadlines, ServiceDeadlines and Silenced may be nil.
	Deadlines        *AddressDeadlines
	ServiceDeadlines *ServiceDeadlines
	Silenced         *SilencedPrimaries
}

// Resources runs the resources of this node. Unlike an Inspector, it keeps each resource that it creates and
// reuses it for later operations.
type Resources struct {
	*Inspector
	// Copies detects resources that run on this node although another node owns their group.
	Copies *DuplicateDetector
	// FailedActions keeps the output of the actions that have failed.
	FailedActions *FailedActions
	// Lend returns the resource through which the owner starts and stops its replica of a replicated resource.
	// name is the resource's description. Lend must be set before such a resource is run.
	Lend     func(c state.ResourceConfig, name string) resources.Resource
	peerMACs hardwareAddrCache

	mu        sync.Mutex
	instances map[ids.Resource]*instance

	grants leaseGrants

	primaryName          func(iface string) string
	pendingAnnouncements sync.Map // the interfaces whose names are being looked up
}

// NewResources returns a Resources that has not created any resource yet.
func NewResources(o ResourceOptions) *Resources {
	e := NewInspector(o)
	return &Resources{
		Inspector:     e,
		FailedActions: newFailedActions(e),
		Copies:        newDuplicateDetector(o, e),
		instances:     map[ids.Resource]*instance{},
		primaryName:   primaryNameOf,
	}
}

// instance is a resource on this node, together with the configuration from which it was created.
type instance struct {
	config   state.ResourceConfig
	resource resources.Resource
	// disks verifies that an agent keeps its data on reserved disks.
	disks *kinds.AgentCoverage
	// failedOp is the latest start or stop if it failed, and is empty if it succeeded.
	failedOp atomicString
	// lastStart and lastStop are the latest start and stop requests, or nil.
	lastStart, lastStop atomic.Pointer[resources.Request]
	// group names the group whose lease grants apply. It is empty until the resource is inherited or started.
	group atomicString
	// claim asks the cluster to assign a disk to this node. It comes from the latest operation that may mount
	// or check a disk.
	claim atomic.Pointer[driver.Claim]
	// formerOwner is the node that was running the resource when it was last prepared on this node.
	formerOwner atomicString
	// occupant records a foreign object that is in this resource's place.
	occupant occupant
	// mayBeRunning is true after any operation other than a successful stop.
	mayBeRunning atomic.Bool
	// activeOps is the number of operations in progress. It is guarded by Resources.mu.
	activeOps int
}

// atomicString is a string that is safe for concurrent use.
type atomicString struct{ v atomic.Pointer[string] }

// Load returns the string, which is empty before the first Store.
func (l *atomicString) Load() string {
	if s := l.v.Load(); s != nil {
		return *s
	}
	return ""
}

// Store sets the string to s.
func (l *atomicString) Store(s string) { l.v.Store(&s) }

// acquireInstance returns the instance for a configuration. If the parameters have changed, it replaces the
// existing instance with a new one. The caller must call releaseInstance afterward.
func (r *Resources) acquireInstance(c state.ResourceConfig) (*instance, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acquireInstanceLocked(c)
}

// errInstanceInUse means that a resource with the same ID and other parameters may be running on this node.
var errInstanceInUse = errors.New("the resource is in use with other parameters")

// acquireInstanceToPrepare is like acquireInstance, but it never replaces an instance that may be running, whose
// health checks and stop depend on its state.
func (r *Resources) acquireInstanceToPrepare(c state.ResourceConfig) (*instance, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.instances[c.ID]; old != nil && (old.activeOps > 0 || old.mayBeRunning.Load()) && !kinds.CanReuse(old.config, c) {
		return nil, errInstanceInUse
	}
	return r.acquireInstanceLocked(c)
}

// acquireInstanceLocked implements acquireInstance. The caller must hold r.mu.
func (r *Resources) acquireInstanceLocked(c state.ResourceConfig) (*instance, error) {
	old := r.instances[c.ID]
	if old != nil && kinds.Reuse(old.resource, old.config, c) {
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

// releaseInstance ends a use of an instance that acquireInstance returned.
func (r *Resources) releaseInstance(x *instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x.activeOps--
}

// errUnknownKind means that this version does not support the kind of a resource.
var errUnknownKind = errors.New("has a type that this version does not support: upgrade picket on this node")

// newInstance creates the instance that replaces old, which may be nil.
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
	x.disks = kinds.NewAgentCoverage(c)
	env := r.nodeEnv()
	env.ClaimKey = x.claimDisk
	env.Claim = func(ctx context.Context, names []state.Claim) error { _, err := x.claimDisk(ctx, names); return err }
	env.KnownNames = func() []state.Claim { return recordedDiskClaims(r.opts.State(), c) }
	env.MayRepair = func() bool { return r.mayRepair(x) }
	env.GrantedUntil = func() time.Duration { return r.grantedUntil(x) }
	env.HasFormerOwner = func() bool {
		return slices.ContainsFunc(r.opts.State().FormerOwners, func(f state.FormerOwner) bool { return f.Owner.Node != env.Name })
	}
	if d := r.opts.Deadlines; d != nil && c.IsExpiringAddress() {
		env.MayUseInterface = func(index int) bool { return d.mayUseInterface(c.IP.Prefix.Addr(), index) }
	}
	env.OnRestored = func(b kind.Restored) { r.reportRestoredAddress(x, b) }
	env.OnBlocked = func(who string) { r.reportProcessesToKill(x, who) }
	env.Group = func() ids.Group { return ids.Group(x.group.Load()) }
	env.Tell = func(why reason.Reason) {
		if req := x.lastStart.Load(); req != nil {
			r.report(*req, true, why)
		}
	}
	env.FormerMACs = func(ctx context.Context) []net.HardwareAddr {
		if from := x.formerOwner.Load(); from != "" && r.opts.Ask != nil {
			return r.peerMACs.get(ctx, ids.Node(from), r.opts.Ask)
		}
		return nil
	}
	env.IsPeerMAC = r.isPeerMAC
	if old != nil {
		env.Previous = old.resource
	}
	var err error
	x.resource, err = k.New(c, env)
	return x, err
}

// close releases whatever the resource holds open. The service itself keeps running.
func (x *instance) close() error {
	if c, ok := x.resource.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Close releases whatever the resources and the Inspector hold open. Services keep running.
func (r *Resources) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for _, x := range r.instances {
		errs = append(errs, x.close())
	}
	return errors.Join(append(errs, r.Inspector.Close())...)
}

// Announce announces the virtual IPs on an interface to the network again. The cluster configuration may refer
// to the interface by a different name.
//
// It returns at once, because the event loop calls it, and looking up a name waits for the kernel's network configuration
// lock. Calls that are made during that wait share one announcement.
func (r *Resources) Announce(iface string) {
	if _, isPending := r.pendingAnnouncements.LoadOrStore(iface, true); isPending {
		return
	}
	go func() {
		name := r.primaryName(iface)
		r.pendingAnnouncements.Delete(iface)
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, x := range r.instances {
			if a, ok := x.resource.(resources.Announcer); ok {
				a.AnnounceOn(name)
			}
		}
	}()
}

// primaryNameOf returns the primary name of an interface, or iface if it cannot be found.
func primaryNameOf(iface string) string {
	if i, err := netif.ByName(iface); err == nil {
		return i.Name
	}
	return iface
}

// mayRepair reports whether a resource may automatically restore something that another program has removed.
func (r *Resources) mayRepair(x *instance) bool {
	req := x.lastStart.Load()
	return req != nil && isStillOwned(r.opts.State(), r.opts.Self, *req)
}

// isStillOwned reports whether self still owns the group under the epoch of the given start request, the grant
// has not been revoked, and the group is still managed.
func isStillOwned(s state.State, self ids.Node, start resources.Request) bool {
	g := s.Group(start.Group)
	return g != nil && g.Owner.Node == self && g.Epoch == start.Epoch && !s.IsUnmanaged(g) &&
		(g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted)
}

// reportRestoredAddress reports that a removed address was restored. The event names the program that may have removed
// it, and explains how to prevent that.
func (r *Resources) reportRestoredAddress(x *instance, b kind.Restored) {
	req := x.lastStart.Load()
	if req == nil {
		return
	}
	m := linkmon.ManagerOf(b.Interface)
	if x.config.IP != nil {
		m = m.ForAddress(x.config.IP.Prefix.Addr(), x.config.IP.Lifetime > 0)
	}
	r.report(*req, true, reason.New(reason.ResourcePutBack,
		"what", x.resource.Describe(),
		"node", string(r.opts.Self),
		"who", m.DescribeLikelyCulprit(),
		"remedy", m.Remedy(b.Interface),
		"times", strconv.Itoa(b.Times),
		"most", strconv.Itoa(b.Most),
		"within", b.Window(),
	))
}
