package config

import (
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/state"
)

// timingKeys maps the keys of the "timing" and "heartbeat" sections to the corresponding fields of t.
func timingKeys(t *state.Timing) (timing, heartbeat map[string]*time.Duration) {
	return map[string]*time.Duration{"renew": &t.Renew, "lease": &t.Lease, "stop_budget": &t.StopBudget,
			"restart_grace": &t.RestartGrace, "drain": &t.Drain, "raft_heartbeat": &t.RaftHeartbeat, "raft_election": &t.RaftElection,
			"raft_lease": &t.RaftLease, "disk_stall": &t.DiskStall, "grant_latency": &t.GrantLatency, "retry": &t.Retry,
			"watchdog": &t.Watchdog, "watchdog_margin": &t.WatchdogMargin, "address_deadline": &t.AddressDeadline},
		map[string]*time.Duration{"interval": &t.Interval, "warn": &t.Warn, "dead": &t.Dead, "initial_dead": &t.InitialDead}
}

// readTiming reads the "timing" and "heartbeat" sections. It starts from a profile, applies the individual
// values, and checks that the result is consistent.
func (r *clusterReader) readTiming(top map[string]field) {
	t, hasTiming := top["timing"]
	h, hasHeartbeat := top["heartbeat"]
	profile, fields := "default", []field(nil)
	at := map[string]*yaml.Node{}
	r.timingNodeAt = at
	errsBefore := len(r.errs)
	if hasTiming {
		at[""] = t.key
		if s, ok := scalarText(t.val); ok && !isNull(t.val) {
			profile, at["profile"] = s, t.val
		} else {
			fields = r.readMapping(t.valueOrKey(), "timing", "a profile ("+state.ProfileNames+"), or keys such as {profile: fast, drain: 2s}")
		}
		for _, f := range fields {
			if f.name == "profile" {
				profile, _ = r.readText(f, "the timing profile", state.ProfileNames)
				at["profile"] = f.valueOrKey()
			}
		}
	}
	base, err := state.Profile(profile)
	if err != nil {
		r.failMisspelled(at["profile"], profile, state.Profiles, "", "unknown timing profile '%s': use %s", clip(profile), state.ProfileNames)
		base, _ = state.Profile("default")
	}
	r.cfg.Timing = base
	tk, hk := timingKeys(&r.cfg.Timing)
	r.readDurations(fields, "timing", tk, at)
	if hasHeartbeat {
		at["heartbeat"] = h.key
		r.readDurations(r.readMapping(h.val, "heartbeat", "keys such as {interval: 200ms, dead: 1s}"), "heartbeat", hk, at)
	}
	if r.cfg.Timing != base {
		r.cfg.Timing.Profile = "custom"
	}
	if len(r.errs) > errsBefore {
		return
	}
	if err := state.CheckTiming(r.cfg.Timing); err != nil {
		r.fail(findNodeForTimingError(err.Error(), at), "change one of the two values, or replace your custom values with a profile such as 'timing: fast'", "%s", err)
	}
}

// readDurations stores the value of each field through the matching pointer in m, and records its syntax node
// in at.
func (r *clusterReader) readDurations(fields []field, subject string, m map[string]*time.Duration, at map[string]*yaml.Node) {
	names := []string{"profile"}
	if subject == "heartbeat" {
		names = nil
	}
	var rest []string
	for n := range m {
		rest = append(rest, n)
	}
	sort.Strings(rest)
	for _, f := range fields {
		if !r.checkKey(f, subject, keySet{known: append(names, rest...)}) || f.name == "profile" {
			continue
		}
		lo := time.Millisecond
		if f.name == "drain" {
			lo = 0
		}
		if s, _ := scalarText(f.val); f.name == "address_deadline" && (strings.EqualFold(s, "off") || strings.EqualFold(s, "false")) {
			*m[f.name] = state.AddressDeadlineOff // Tools that read YAML 1.1 rewrite off as false.
		} else if f.name == "watchdog" {
			*m[f.name] = r.readWatchdogSeconds(f, "timing watchdog", *m[f.name])
		} else {
			*m[f.name] = r.readDuration(f, subject+" "+f.name, *m[f.name], lo, time.Hour)
		}
		at[f.name] = f.valueOrKey()
	}
}

// findNodeForTimingError chooses the syntax node at which to report msg, an error about inconsistent durations. at
// holds the nodes of the keys that the file specifies. The function prefers a value whose key msg mentions,
// then any other value, and then the section itself.
func findNodeForTimingError(msg string, at map[string]*yaml.Node) *yaml.Node {
	spaced := strings.ReplaceAll(msg, "_", " ")
	var names []string
	for n := range at {
		if n != "" && n != "profile" && n != "heartbeat" {
			names = append(names, n)
		}
	}
	sort.Slice(names, func(i, j int) bool {
		return len(names[i]) > len(names[j]) || len(names[i]) == len(names[j]) && names[i] < names[j]
	})
	for _, n := range names {
		if strings.Contains(spaced, strings.ReplaceAll(n, "_", " ")) {
			return at[n]
		}
	}
	for _, n := range append(names, "heartbeat", "") {
		if at[n] != nil {
			return at[n]
		}
	}
	return nil
}
