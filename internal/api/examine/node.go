package examine

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/internal/api/examine/nfsserver"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/ip"
	"github.com/picket-ha/picket/resources/postgresql"
)

const (
	// examineLocalTimeout bounds the examination on one node, and examineTimeout bounds the wait for all nodes.
	examineLocalTimeout = 3 * time.Second
	examineTimeout      = 4 * time.Second
	// examineConcurrency is how many resources a node examines at the same time. maxExaminedResources limits
	// the resources in one request, because an RPC has a maximum size.
	examineConcurrency   = 8
	maxExaminedResources = 2048
)

// examineRequest is the request of callExamine. It lists the resources, fence devices and other parts of a
// cluster configuration that the node is to check.
type examineRequest struct {
	Resources []state.ResourceConfig `json:"resources,omitempty"`
	// NeedCoverage names those of the resources that must not escape their service deadline.
	NeedCoverage []ids.Resource `json:"need_coverage,omitempty"`
	// Twins lists additional resources for which only examineResponse.Twins is wanted.
	Twins []state.ResourceConfig `json:"twins,omitempty"`
	Fence []nodeFenceDevice      `json:"fence,omitempty"`
	// Names lists the host names of fence devices.
	Names []string `json:"names,omitempty"`
	// Times lists the resources whose minimum timeouts are wanted.
	Times []state.ResourceConfig `json:"times,omitempty"`
	// Patient asks the node to take more time.
	Patient bool `json:"patient,omitempty"`
	// Running lists resources that the cluster has not started, but that may be running anyway.
	Running []state.ResourceConfig `json:"running,omitempty"`
	// Probes lists the health checks to try once.
	Probes []state.ResourceConfig `json:"probes,omitempty"`
	// ClientChecks holds the client checks to try once.
	ClientChecks map[ids.Group]state.ClientCheck `json:"client_checks,omitempty"`
	// Listeners lists the databases whose virtual IPs are to be checked.
	Listeners []listenCheck `json:"listeners,omitempty"`
	// Alerts lists the targets to which the node may have to send alerts.
	Alerts []state.AlertTarget `json:"alerts,omitempty"`
	// Watchdog is the watchdog that the configuration assigns to the node, including its timeout.
	Watchdog *state.WatchdogConfig `json:"watchdog,omitempty"`
	// Interfaces lists the interfaces to describe, and Neighbors lists the addresses to probe for.
	Interfaces []string        `json:"interfaces,omitempty"`
	Neighbors  []neighborProbe `json:"neighbors,omitempty"`
	// Disk is a step of the test of one disk.
	Disk *diskRequest `json:"disk,omitempty"`
}

// extraTime returns the time that the request may take in addition to the usual one.
func (q examineRequest) extraTime() time.Duration {
	if q.Patient {
		return 12 * time.Second
	}
	return 0
}

// nodeFenceDevice is a fence device together with the node that it fences.
type nodeFenceDevice struct {
	Node   ids.Node          `json:"node"`
	Device state.FenceDevice `json:"device"`
}

func (f nodeFenceDevice) key() string { return string(f.Node) + "/" + f.Device.ID }

// examineResponse is the response of callExamine. Resources holds the obstacles to starting resources, and
// Fence holds the problems of fence devices, keyed by nodeFenceDevice.key. Both omit items without problems.
type examineResponse struct {
	Resources map[ids.Resource]resources.Obstacle `json:"resources,omitempty"`
	// Twins holds, for each resource, a message that identifies this node to the resource. If two nodes return
	// the same message, the resource cannot tell them apart, and the message describes that problem.
	Twins map[ids.Resource]string `json:"twins,omitempty"`
	Fence map[string]string       `json:"fence,omitempty"`
	// Names lists the requested host names that only DNS can resolve, and Servers lists the node's name
	// servers.
	Names   []string                              `json:"names,omitempty"`
	Servers []netip.Addr                          `json:"servers,omitempty"`
	Times   map[ids.Resource]config.RequiredTimes `json:"times,omitempty"`
	// UnreadTimes lists the resources whose timeouts the node could not read.
	UnreadTimes []ids.Resource `json:"unread_times,omitempty"`
	// Running records whether each requested resource is running. A resource is omitted if that is unknown.
	Running map[ids.Resource]bool `json:"running,omitempty"`
	// Probes holds the reason for each requested health check that failed.
	Probes map[ids.Resource]string `json:"probes,omitempty"`
	// ClientChecks holds the result of each requested client check. It omits those that the node had no time for.
	ClientChecks map[ids.Group]clientProbeResult `json:"client_checks,omitempty"`
	// Listeners holds the result of each listenCheck.
	Listeners map[ids.Resource]postgresql.ListenForecast `json:"listeners,omitempty"`
	// Alerts holds the problems that may keep alerts from arriving, keyed by target ID.
	Alerts map[string]string `json:"alerts,omitempty"`
	// Watchdog explains why the node has no usable watchdog, and is "" if it has one. It is nil if the node did
	// not check.
	Watchdog *string `json:"watchdog,omitempty"`
	// Interfaces describes the requested interfaces that exist, by name.
	Interfaces map[string]ip.Attachment `json:"interfaces,omitempty"`
	// Neighbors holds the MAC address that replied to each probe, or "" if none did, keyed by neighborProbe.key. A
	// probe that could not be sent is omitted.
	Neighbors map[string]string `json:"neighbors,omitempty"`
	// NFS is nil unless the node has examined an NFS server and could read its settings.
	NFS *nfsserver.Settings `json:"nfs,omitempty"`
	// Disk is nil if the node has tested no disk.
	Disk *diskResponse `json:"disk,omitempty"`
}

// examineLocal carries out a request on this machine. It starts nothing, and changes nothing but a trial reservation.
func (r *Examiner) examineLocal(ctx context.Context, q examineRequest) examineResponse {
	ctx, cancel := context.WithTimeout(ctx, examineLocalTimeout+q.extraTime())
	defer cancel()
	out := examineResponse{
		Resources: map[ids.Resource]resources.Obstacle{},
		Twins:     map[ids.Resource]string{},
		Probes:    map[ids.Resource]string{},
		Fence:     map[string]string{},
		Running:   map[ids.Resource]bool{},
	}
	// Read the timeouts first. Otherwise an agent with a slow self-check could use up the time, and a database
	// would be left with the default stop timeout.
	timesCtx, cancel := context.WithTimeout(ctx, examineLocalTimeout*2/3+q.extraTime())
	defer cancel()
	out.Times, out.UnreadTimes = r.localRequiredTimes(timesCtx, q.Times)
	var mu sync.Mutex
	var wg sync.WaitGroup
	wg.Go(func() {
		forEachResource(q.Running, func(x state.ResourceConfig) {
			if running, err := r.Resources.Running(ctx, x); err == nil {
				mu.Lock()
				defer mu.Unlock()
				out.Running[x.ID] = running
			}
		})
	})
	wg.Go(func() {
		if slices.ContainsFunc(q.Resources, nfsserver.IsUnit) {
			out.NFS = nfsserver.ReadSettings(ctx, "")
		}
		forEachResource(q.Resources, func(x state.ResourceConfig) {
			o := r.Resources.Examine(ctx, x)
			if slices.Contains(q.NeedCoverage, x.ID) {
				o = r.examineCoverage(x, o)
			}
			if o == nil || o.Works { // A node that cannot reach the disks has that obstacle instead.
				r.testActiveDisks(ctx, x)
			}
			mu.Lock()
			defer mu.Unlock()
			if o != nil {
				out.Resources[x.ID] = *o
			}
			if ctx.Err() == nil { // An examination that was cut short does not show that a danger is gone.
				r.recordDanger(x, examineResponse{Resources: out.Resources, NFS: out.NFS, Times: out.Times})
			}
		})
	})
	wg.Go(func() {
		if r.Shadow {
			return // a shadow cluster reserves no disks
		}
		forEachResource(slices.Concat(q.Resources, q.Twins), func(x state.ResourceConfig) {
			if text := r.Resources.Twin(ctx, x); text != "" {
				mu.Lock()
				defer mu.Unlock()
				out.Twins[x.ID] = text
			}
		})
	})
	wg.Go(func() {
		if r.Probe == nil {
			return
		}
		forEachResource(q.Probes, func(x state.ResourceConfig) {
			if why := r.Probe(ctx, x); why != "" {
				mu.Lock()
				defer mu.Unlock()
				out.Probes[x.ID] = why
			}
		})
	})
	wg.Go(func() { out.ClientChecks = r.probeClientChecks(ctx, q.ClientChecks) })
	wg.Go(func() { out.Interfaces, out.Neighbors = r.examineLocalInterfaces(ctx, q) })
	wg.Go(func() { out.Listeners = r.forecastListeners(ctx, q.Listeners) })
	wg.Go(func() { out.Disk = r.tryLocalDisk(ctx, q.Disk) })
	if len(q.Alerts) > 0 && r.Alerts != nil {
		wg.Go(func() { out.Alerts = r.Alerts(ctx, q.Alerts) })
	}
	if q.Watchdog != nil && r.Watchdog != nil {
		out.Watchdog = new(string)
		if err := r.Watchdog(*q.Watchdog); err != nil {
			*out.Watchdog = err.Error()
		}
	}
	if out.Names = names.NotInHostsFile(q.Names); len(out.Names) > 0 {
		out.Servers = names.NameServers()
	}
	for _, f := range q.Fence {
		if err := devices.New(f.Device, device.Params{Node: f.Node, Log: r.Log}).CheckPassword(); err != nil {
			text := err.Error()
			if errors.Is(err, fs.ErrNotExist) {
				text += ": copy it from another node and set its mode to 0600"
			}
			mu.Lock()
			out.Fence[f.key()] = text
			mu.Unlock()
		}
	}
	wg.Wait()
	return out
}

// After the first unpacedExaminations, virtual IPs are examined at intervals of examinationSpacing. A thousand quick checks
// would otherwise occupy every processor at realtime priority for long enough to delay heartbeats. Other resources are not
// paced, because their checks mostly wait, and may need all of the time.
const (
	unpacedExaminations = 64
	examinationSpacing  = time.Millisecond
	// maxExaminationDelay limits the delay of any one address, because the checks must end within examineLocalTimeout.
	maxExaminationDelay = examineLocalTimeout / 3
)

// forEachResource calls fn for each resource, with at most examineConcurrency calls at a time, and waits for
// them to return.
func forEachResource(list []state.ResourceConfig, fn func(state.ResourceConfig)) {
	var wg sync.WaitGroup
	sem := make(chan struct{}, examineConcurrency)
	addresses := 0
	for _, x := range list {
		var delay time.Duration
		if x.IP != nil {
			addresses++
			delay = min(time.Duration(addresses-unpacedExaminations)*examinationSpacing, maxExaminationDelay)
		}
		wg.Go(func() {
			time.Sleep(delay)
			sem <- struct{}{}
			defer func() { <-sem }()
			fn(x)
		})
	}
	wg.Wait()
}
