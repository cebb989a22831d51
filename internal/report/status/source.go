package status

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Source is the node whose observations Status renders.
type Source interface {
	cluster.Cluster
	// Known returns the newest applied state. It also returns the timestamp of the last entry if an earlier
	// process applied that entry, and the zero time otherwise.
	Known() (state.State, time.Time)
	// View returns what the core observes now.
	View(context.Context) (core.View, error)
}

// daemonSource is the Source of a running daemon.
type daemonSource struct {
	*cluster.Past
	*Observer
}

// node returns the node that Status describes.
func (r *Status) node() Source {
	if r.Source != nil {
		return r.Source
	}
	return daemonSource{r.Past, r.Observer}
}

// EventOf converts a journal record of the core to an event with the current time.
func EventOf(j core.Journal) control.Event {
	ev := control.NewEvent(j.Kind, j.Reason)
	ev.Index, ev.Text, ev.Step = j.Index, j.Text, string(j.Step)
	switch j.Kind {
	case "group":
		ev.Group = j.Subject
	case "lease":
		ev.Kind, ev.Group = "group", j.Subject
	case "refused":
		ev.Kind = "operator"
	default:
		ev.Node = j.Subject
	}
	return ev
}
