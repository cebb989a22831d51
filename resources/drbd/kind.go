// Package drbd implements the drbd resource type, for versions 8.4 and 9 of the kernel module, using
// drbd-utils. The resource is the primary on the group's owner and a secondary on the group's other nodes.
// DESIGN.md explains how it avoids losing acknowledged writes.
package drbd

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/drbdtool"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind describes the drbd resource type.
var Kind = kind.Kind{
	Name:      "drbd",
	Keys:      keys.Specs(),
	Read:      func(e *clusterfile.Entry, c *state.ResourceConfig) { keys.Read(e, c) },
	Programs:  true,
	Adjusts:   true,
	Detaches:  true,
	Exclusive: func(state.ResourceConfig) bool { return true },
	New:       func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) { return newReplica(c, on) },
	Running: func(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
		r, err := newReplica(c, on)
		if err != nil {
			return false, err
		}
		s, err := r.readStatus(ctx)
		return s.primary, err
	},
}

// monitorInterval is the time between two health checks. It is fixed because DRBD's events trigger a check immediately.
const monitorInterval = 5 * time.Second

// options holds the settings from the cluster configuration. All other settings are in DRBD's own files.
type options struct {
	Name string `json:"name"`
}

func resourceID(name string) ids.Resource { return ids.Resource(drbdtool.IDPrefix + name) }

// A valid resource name matches namePattern but not reservedNamePattern. drbdadm gives "all" and "minor-N"
// special meanings.
var (
	namePattern         = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9_.+-]{0,63}$`)
	reservedNamePattern = lazyregexp.New(`^(all|minor-[0-9]+)$`)
)

var keys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name: "drbd", Default: clusterfile.Required,
		Doc:   "The name of a DRBD resource, which is promoted on the active node.",
		Value: clusterfile.Custom(schema.Text, readName),
	},
}

func readName(e *clusterfile.Entry, f clusterfile.Field, res *state.ResourceConfig) {
	name, ok := e.Text(f, "drbd", "the name of a DRBD resource, such as r0")
	if !ok {
		return
	}
	if !namePattern.MatchString(name) || reservedNamePattern.MatchString(name) {
		e.Fail(f.Val, "use the name that follows 'resource' in the file in /etc/drbd.d, such as r0", "%.70q is not the name of a "+
			"single DRBD resource", name)
	}
	if res.Monitor != 0 && res.Monitor != monitorInterval {
		e.Warn(e.At, "remove the interval from 'monitor'",
			"the monitor interval of %s is ignored, because picket checks a DRBD resource every %v and whenever DRBD reports a change",
			resourceID(name), monitorInterval)
	}
	res.ID, res.Copies, res.Monitor = resourceID(name), state.Promoted, monitorInterval
	res.Other = state.NewOther("drbd", options{name})
	res.Other.Claims = []state.Claim{state.DRBDClaim(name)}
}
