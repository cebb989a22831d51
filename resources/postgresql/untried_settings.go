package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Some mistakes, such as more shared_buffers than the machine has memory, show only when a server starts. Each node therefore
// remembers the settings of its last successful start.

// workingSettings describes a successful start.
type workingSettings struct {
	// Server is the serverIdentity.
	Server string `json:"server"`
	// Digests has a digest of the configured value of each parameter that takes effect only at a start. It is "" if the value had
	// already changed when picket first saw the server.
	Digests settings `json:"digests"`
	// Revision is the latest revision of the cluster configuration with these values, or 0.
	Revision uint64 `json:"revision,omitempty"`
}

// UntriedSettings lists the changes since a server last started that take effect only at its next start.
type UntriedSettings struct {
	// Values has elements of the form "name = value".
	Values []string `json:"values"`
	// RollbackTo is the revision that undoes the changes of the cluster configuration among them, or 0.
	RollbackTo uint64 `json:"rollback_to,omitempty"`
}

// recordWorkingSettings runs once for each server that responds.
func (d *dbServer) recordWorkingSettings(ctx context.Context, st serverStatus) {
	if !st.isResponsive() || d.ownServer == "" || d.ownServer == d.applied.Working.Server {
		return
	}
	rows, err := d.query(ctx, "select lower(name), pending_restart and source <> 'command line' from pg_settings where context = 'postmaster'")
	if err != nil {
		return
	}
	w := workingSettings{Server: d.ownServer, Digests: settings{}}
	for _, r := range rows {
		value, isSet := d.localSettings[r[0]]
		w.Digests[r[0]] = digest(value)
		if isSet && r[1] == "t" {
			w.Digests[r[0]] = ""
		}
	}
	_ = d.updateApplied(func(a *appliedSettings) { a.Working = w }) // The next Tend tries again.
}

// recordWorkingRevision notes a revision of the cluster configuration that changes nothing about the next start.
func (d *dbServer) recordWorkingRevision(v resources.View, st serverStatus) {
	// An owner that is stopping keeps the configuration that it had.
	isCurrent := !v.Passive && !v.Leaving && d.rejected.err == nil && maps.Equal(d.declared.Parameters, d.applied.Parameters)
	w := d.applied.Working
	if st.isResponsive() && isCurrent && w.Server != "" && w.Revision != v.Revision && len(d.untriedSettings(v).Values) == 0 {
		_ = d.updateApplied(func(a *appliedSettings) { a.Working.Revision = v.Revision }) // The next Tend tries again.
	}
}

func (s *diskState) untriedSettings(v resources.View) (u UntriedSettings) {
	w := s.applied.Working
	for _, name := range w.Digests.names() {
		value := s.localSettings[name]
		if digest(value) == w.Digests[name] {
			continue
		}
		if secretParameter.MatchString(name) {
			value = digest(value)
		}
		u.Values = append(u.Values, fmt.Sprintf("%s = %.40s", name, cmp.Or(value, "default")))
		if _, isDeclared := s.applied.Parameters[name]; isDeclared && w.Revision != v.Revision {
			u.RollbackTo = w.Revision
		}
	}
	return u
}

// describeFailure names the settings as the likely cause of a failed start, and says how to undo them.
func (u UntriedSettings) describeFailure() string {
	text := "the server does not start with its new settings (" + summarize(u.Values) + "); correct them"
	if u.RollbackTo != 0 {
		text += fmt.Sprintf(", or run: picket config rollback %d", u.RollbackTo)
	}
	return text
}

func (u UntriedSettings) failedStatus(startErr error) resources.ReplicaStatus {
	c := failedStatus(fmt.Errorf("%s; %w", u.describeFailure(), startErr))
	if u.RollbackTo != 0 {
		c.Cause = state.CauseSettings
	}
	return c
}

// SettingsFailure describes the new settings with which the server does not start, or returns "".
func (r ServerReport) SettingsFailure() string {
	if !r.StartFailed || r.Error == "" || len(r.Untried.Values) == 0 {
		return ""
	}
	return r.Untried.describeFailure()
}

// RestartHazard explains why a node's server must not be restarted, if it would get settings with which another server does not
// start. Otherwise it returns "".
func (c Comparison) RestartHazard(n ids.Node) string {
	i := slices.IndexFunc(c.Servers, func(s ServerReport) bool { return s.Node == n })
	isShared := func(value string) bool { return i >= 0 && slices.Contains(c.Servers[i].Untried.Values, value) }
	for _, s := range c.Servers {
		if why := s.SettingsFailure(); why != "" && slices.ContainsFunc(s.Untried.Values, isShared) {
			return fmt.Sprintf("on %s, %s", s.Node, why)
		}
	}
	return ""
}
