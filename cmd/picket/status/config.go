package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Calls from other nodes, for the leader. Older versions do not know them.
const (
	callConfig  = "config"
	callHistory = "config-history"
)

// Files answers questions about cluster files. The leader's word counts, since a follower's log may lack an apply that has
// been answered. Without it a node answers from its own log, and says so.
type Files struct {
	cluster cluster.Cluster
	// confirmedState returns the state of this node, if it is confirmed as the leader.
	confirmedState func(context.Context) (state.State, bool)
}

// newFiles also registers the answers to other nodes.
func newFiles(c cluster.Cluster, confirmedState func(context.Context) (state.State, bool), calls cluster.CallMux) *Files {
	handle := func(method string, f func(s state.State, body []byte) (any, error)) {
		calls.Handle(method, func(ctx context.Context, c cluster.Call) ([]byte, error) {
			s, ok := confirmedState(ctx)
			if !ok {
				return nil, cluster.ToRemote(cluster.NoLeader())
			}
			out, err := f(s, c.Body)
			if err != nil {
				return nil, cluster.ToRemote(err)
			}
			return json.Marshal(out)
		})
	}
	handle(callConfig, func(s state.State, body []byte) (any, error) {
		revision, err := strconv.ParseUint(string(body), 10, 64)
		if err != nil {
			return nil, control.Usage("invalid request: %v", err)
		}
		return configText(s, revision, false)
	})
	handle(callHistory, func(s state.State, _ []byte) (any, error) { return configHistory(s, false), nil })
	return &Files{cluster: c, confirmedState: confirmedState}
}

// Config returns the cluster file of a revision that the log still has; 0 is the one in force.
func (f *Files) Config(ctx context.Context, revision uint64) (control.ConfigText, error) {
	if t, err := configText(f.cluster.State(), revision, f.cluster.Leader() == ""); revision != 0 && err == nil {
		return t, nil // a revision never changes
	}
	return readFromLeader(ctx, f, callConfig, strconv.AppendUint(nil, revision, 10),
		func(s state.State, lastKnown bool) (control.ConfigText, error) {
			return configText(s, revision, lastKnown)
		})
}

// ConfigHistory lists the cluster files that the log still has, the oldest first.
func (f *Files) ConfigHistory(ctx context.Context) ([]control.ConfigRevision, error) {
	return readFromLeader(ctx, f, callHistory, nil,
		func(s state.State, lastKnown bool) ([]control.ConfigRevision, error) {
			return configHistory(s, lastKnown), nil
		})
}

// readFromLeader returns what the leader reads in its state, or else what this node knew last. It waits for no election.
func readFromLeader[T any](ctx context.Context, f *Files, method string, body []byte, read func(s state.State, lastKnown bool) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderCallTimeout)
	defer cancel()
	if f.cluster.Leads() {
		if s, ok := f.confirmedState(ctx); ok {
			return read(s, false)
		}
	}
	var out T
	b, _, err := cluster.CallLeader(ctx, f.cluster, f.cluster.CallIdempotent, method, body)
	var re *mesh.RemoteError
	if errors.As(err, &re) && control.ExitCode(cluster.FromRemote(re)) == control.ExitRefused {
		return out, cluster.FromRemote(re)
	}
	if err == nil && json.Unmarshal(b, &out) == nil {
		return out, nil
	}
	return read(f.cluster.State(), true)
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
		Applied:   LogTime(old.At),
		By:        old.Operator,
		LastKnown: lastKnown,
	}, err
}

func configHistory(s state.State, lastKnown bool) []control.ConfigRevision {
	out := []control.ConfigRevision{}
	for _, h := range s.History {
		old, _ := s.FindRevision(h.Revision)
		out = append(out, control.ConfigRevision{
			Revision:  old.Revision,
			Applied:   LogTime(old.At),
			By:        old.Operator,
			Summary:   append([]string{}, old.Summary...),
			Bytes:     len(old.Source),
			InForce:   old.Revision == s.Revision,
			LastKnown: lastKnown,
		})
	}
	return out
}

// StoredRevision returns an applied cluster file that the log still has.
func StoredRevision(s state.State, revision uint64) (state.Revision, error) {
	r, ok := s.FindRevision(revision)
	if !ok {
		e := cluster.Refusal(reason.New(reason.RefusedUnknown, "what", "revision", "name", fmt.Sprint(revision)))
		e.Action = "to list the stored revisions, run: picket config history"
		return r, e
	}
	return r, nil
}
