package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// RPC methods that other nodes call on the leader.
const (
	callConfig  = "config"
	callHistory = "config-history"
)

// Files answers queries about the cluster configuration and its history. The leader's answer is authoritative,
// because a follower's log may lack an apply that has already been acknowledged. If the leader does not answer,
// the node uses its own log and marks the result as last known.
type Files struct {
	cluster cluster.Cluster
	// confirmedView returns this node's view and reports whether a quorum has confirmed the node as the
	// leader.
	confirmedView func(context.Context) (core.View, bool)
}

// newFiles returns a Files and registers its RPC handlers with calls.
func newFiles(c cluster.Cluster, confirmedView func(context.Context) (core.View, bool), calls cluster.CallMux) *Files {
	handle := func(method string, f func(v core.View, body []byte) (any, error)) {
		calls.Handle(method, func(ctx context.Context, c cluster.Call) ([]byte, error) {
			v, ok := confirmedView(ctx)
			if !ok {
				return nil, cluster.EncodeRemoteError(cluster.NoLeaderError())
			}
			out, err := f(v, c.Body)
			if err != nil {
				return nil, cluster.EncodeRemoteError(err)
			}
			return json.Marshal(out)
		})
	}
	handle(callConfig, func(v core.View, body []byte) (any, error) {
		revision, err := strconv.ParseUint(string(body), 10, 64)
		if err != nil {
			return nil, control.Usage("invalid request: %v", err)
		}
		return configText(v.State, revision, false)
	})
	handle(callHistory, func(v core.View, _ []byte) (any, error) { return configHistory(v, false), nil })
	return &Files{cluster: c, confirmedView: confirmedView}
}

// Config returns the cluster configuration of a revision that is still stored. Revision 0 selects the active
// configuration.
func (f *Files) Config(ctx context.Context, revision uint64) (control.ConfigText, error) {
	if t, err := configText(f.cluster.State(), revision, f.cluster.Leader() == ""); revision != 0 && err == nil {
		return t, nil // A revision is immutable, so the local copy is sufficient.
	}
	return readFromLeader(ctx, f, callConfig, strconv.AppendUint(nil, revision, 10),
		func(v core.View, lastKnown bool) (control.ConfigText, error) {
			return configText(v.State, revision, lastKnown)
		})
}

// ConfigHistory returns the stored revisions of the cluster configuration, oldest first.
func (f *Files) ConfigHistory(ctx context.Context) ([]control.ConfigRevision, error) {
	return readFromLeader(ctx, f, callHistory, nil,
		func(v core.View, lastKnown bool) ([]control.ConfigRevision, error) {
			return configHistory(v, lastKnown), nil
		})
}

// readFromLeader returns the result of read on the leader's view, calling method on the leader if that is
// another node. If no confirmed leader answers, it reads this node's last known state instead. It does not wait
// for an election.
func readFromLeader[T any](ctx context.Context, f *Files, method string, body []byte, read func(v core.View, lastKnown bool) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderCallTimeout)
	defer cancel()
	if f.cluster.Leads() {
		if v, ok := f.confirmedView(ctx); ok {
			return read(v, false)
		}
	}
	var out T
	b, _, err := cluster.CallLeader(ctx, f.cluster, f.cluster.CallIdempotent, method, body)
	var re *mesh.RemoteError
	if errors.As(err, &re) && control.ExitCode(cluster.DecodeRemoteError(re)) == control.ExitRefused {
		return out, cluster.DecodeRemoteError(re)
	}
	if err == nil && json.Unmarshal(b, &out) == nil {
		return out, nil
	}
	return read(core.View{State: f.cluster.State()}, true)
}

func configText(s state.State, revision uint64, lastKnown bool) (control.ConfigText, error) {
	if revision == 0 {
		revision = s.Revision
	}
	if revision == 0 {
		return control.ConfigText{LastKnown: lastKnown}, nil
	}
	old, err := StoredRevision(s, revision)
	return control.ConfigText{
		Source:    old.Source,
		Revision:  old.Revision,
		Applied:   TimeFromLogMillis(old.At),
		By:        old.Operator,
		LastKnown: lastKnown,
	}, err
}

func configHistory(v core.View, lastKnown bool) []control.ConfigRevision {
	s, out := v.State, []control.ConfigRevision{}
	for _, h := range s.History {
		old, _ := s.FindRevision(h.Revision)
		out = append(out, control.ConfigRevision{
			Revision:    old.Revision,
			Applied:     TimeFromLogMillis(old.At),
			By:          old.Operator,
			Summary:     append([]string{}, old.Summary...),
			Bytes:       len(old.Source),
			InForce:     old.Revision == s.Revision,
			LastKnown:   lastKnown,
			Unconfirmed: old.Unconfirmed,
		})
	}
	if n := len(out); n > 0 {
		out[n-1].PendingConfirmation = RenderConfirmation(&s, v.Facts)
	}
	return out
}

// StoredRevision returns an applied revision of the cluster configuration, or a refusal if the state no longer
// stores it.
func StoredRevision(s state.State, revision uint64) (state.Revision, error) {
	r, ok := s.FindRevision(revision)
	if !ok {
		e := cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "revision", "name", fmt.Sprint(revision)))
		e.Action = "to list the stored revisions, run: picket config history"
		return r, e
	}
	return r, nil
}
