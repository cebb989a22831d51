package operate

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/names"
	"github.com/picket-ha/picket/resources"
)

const (
	// examineLocalTimeout bounds the examination on one node, and examineTimeout the wait for all of them.
	examineLocalTimeout = 3 * time.Second
	examineTimeout      = 4 * time.Second
	// examineConcurrency is how many resources a node examines at once, and maxExaminedResources how many it is asked about,
	// because a call has a size limit.
	examineConcurrency   = 8
	maxExaminedResources = 2048
)

// examineRequest asks a node whether it could run resources and use fence devices of a new cluster file.
type examineRequest struct {
	Resources []state.ResourceConfig `json:"resources,omitempty"`
	// Twins are resources for which only answer.Twins is wanted.
	Twins []state.ResourceConfig `json:"twins,omitempty"`
	Fence []nodeFenceDevice      `json:"fence,omitempty"`
	// Names are host names of fence devices.
	Names []string `json:"names,omitempty"`
	// Times are resources whose least times are wanted.
	Times []state.ResourceConfig `json:"times,omitempty"`
	// Running are resources that the cluster has not started. They may run all the same.
	Running []state.ResourceConfig `json:"running,omitempty"`
	// Alerts are targets that the node may have to send to.
	Alerts []state.AlertTarget `json:"alerts,omitempty"`
	// Watchdog is the one that the file gives the node, with its timeout.
	Watchdog *state.WatchdogConfig `json:"watchdog,omitempty"`
}

// nodeFenceDevice is a fence device and the node that it fences.
type nodeFenceDevice struct {
	Node   ids.Node          `json:"node"`
	Device state.FenceDevice `json:"device"`
}

func (f nodeFenceDevice) key() string { return string(f.Node) + "/" + f.Device.ID }

// examineResponse says what would keep resources from starting, by resource id, and fence devices from working, by
// nodeFenceDevice.key. What is fine is left out.
type examineResponse struct {
	Resources map[ids.Resource]resources.Obstacle `json:"resources,omitempty"`
	// Twins is what would be wrong with a resource if another node said the same.
	Twins map[ids.Resource]string `json:"twins,omitempty"`
	Fence map[string]string       `json:"fence,omitempty"`
	// Names are host names that only name servers know, and Servers are the name servers of the node.
	Names   []string                              `json:"names,omitempty"`
	Servers []netip.Addr                          `json:"servers,omitempty"`
	Times   map[ids.Resource]config.RequiredTimes `json:"times,omitempty"`
	// Running says whether each of them runs. Those for which that is unknown are left out.
	Running map[ids.Resource]bool `json:"running,omitempty"`
	// Alerts is what may keep alerts from arriving, by target.
	Alerts map[string]string `json:"alerts,omitempty"`
	// Watchdog is why the node has none that it could use, "" if it has. It is nil from a node that did not look.
	Watchdog *string `json:"watchdog,omitempty"`
}

// examineLocal examines this machine. It starts and changes nothing.
func (r *Examiner) examineLocal(ctx context.Context, q examineRequest) examineResponse {
	ctx, cancel := context.WithTimeout(ctx, examineLocalTimeout)
	defer cancel()
	out := examineResponse{
		Resources: map[ids.Resource]resources.Obstacle{},
		Twins:     map[ids.Resource]string{},
		Fence:     map[string]string{},
		Running:   map[ids.Resource]bool{},
	}
	// The times come first: an agent that is slow to check itself would leave a database the default for its stop.
	timesCtx, cancel := context.WithTimeout(ctx, examineLocalTimeout*2/3)
	defer cancel()
	out.Times = r.localRequiredTimes(timesCtx, q.Times)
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
		forEachResource(q.Resources, func(x state.ResourceConfig) {
			if o := r.Resources.Examine(ctx, x); o != nil {
				mu.Lock()
				defer mu.Unlock()
				out.Resources[x.ID] = *o
			}
		})
	})
	wg.Go(func() {
		if r.Shadow {
			return // it takes no disk
		}
		forEachResource(slices.Concat(q.Resources, q.Twins), func(x state.ResourceConfig) {
			if text := r.Resources.Twin(ctx, x); text != "" {
				mu.Lock()
				defer mu.Unlock()
				out.Twins[x.ID] = text
			}
		})
	})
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

// forEachResource calls look for all resources, examineConcurrency of them at once.
func forEachResource(list []state.ResourceConfig, fn func(state.ResourceConfig)) {
	var wg sync.WaitGroup
	sem := make(chan struct{}, examineConcurrency)
	for _, x := range list {
		wg.Go(func() {
			sem <- struct{}{}
			defer func() { <-sem }()
			fn(x)
		})
	}
	wg.Wait()
}
