package config

import (
	"slices"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

// durationKey is a key of the section "timing" or "heartbeat". The profile supplies its default.
type durationKey struct {
	name  string
	field func(*state.Timing) *time.Duration
	doc   string
}

type durationKeys []durationKey

var heartbeatKeys = durationKeys{
	{
		"interval", func(t *state.Timing) *time.Duration { return &t.Interval },
		"The time between heartbeats.",
	},
	{
		"warn", func(t *state.Timing) *time.Duration { return &t.Warn },
		"The time without a heartbeat after which a link is reported as late.",
	},
	{
		"dead", func(t *state.Timing) *time.Duration { return &t.Dead },
		"The time after which a link is declared dead. A node is unreachable when all of its links are dead.",
	},
	{
		"initial_dead", func(t *state.Timing) *time.Duration { return &t.InitialDead },
		"The time to wait after startup for a node that has not sent any heartbeat.",
	},
}

var timingKeys = durationKeys{
	{
		"restart_grace", func(t *state.Timing) *time.Duration { return &t.RestartGrace },
		"The time to wait for a daemon to restart while its machine still responds.",
	},
	{
		"lease", func(t *state.Timing) *time.Duration { return &t.Lease },
		"How long a node can run its groups without renewing its lease.",
	},
	{
		"renew", func(t *state.Timing) *time.Duration { return &t.Renew },
		"The time between lease renewals.",
	},
	{
		"retry", func(t *state.Timing) *time.Duration { return &t.Retry },
		"The time after which an unanswered renewal is sent again.",
	},
	{
		"grant_latency", func(t *state.Timing) *time.Duration { return &t.GrantLatency },
		"The time allowed for the response to a renewal.",
	},
	{
		"stop_budget", func(t *state.Timing) *time.Duration { return &t.StopBudget },
		"The final part of the lease, which is reserved for stopping resources on a node with a watchdog.",
	},
	{
		"drain", func(t *state.Timing) *time.Duration { return &t.Drain },
		"How long a fenced node's outstanding writes can still reach shared storage.",
	},
	{
		"disk_stall", func(t *state.Timing) *time.Duration { return &t.DiskStall },
		"How long the leader's disk can hang before the leader gives up leadership.",
	},
	{
		"raft_heartbeat", func(t *state.Timing) *time.Duration { return &t.RaftHeartbeat },
		"A follower that has no leader starts an election after 1 to 3 times this value.",
	},
	{
		"raft_election", func(t *state.Timing) *time.Duration { return &t.RaftElection },
		"A candidate retries after 1 to 2 times this value.",
	},
	{
		"raft_lease", func(t *state.Timing) *time.Duration { return &t.RaftLease },
		"The time after which a leader without quorum steps down. picket uses at least three quarters of `raft_heartbeat`. A " +
			"change takes effect when the daemon is restarted or reloaded.",
	},
	{
		"address_deadline", func(t *state.Timing) *time.Duration { return &t.AddressDeadline },
		"How long after the last lease renewal the kernel stops answering for a virtual IP that expires, or `off`. Unless you set " +
			"it, it [follows from the other values](../concepts/address-deadline.md#choose-the-deadline).",
	},
	{
		"watchdog", func(t *state.Timing) *time.Duration { return &t.Watchdog },
		"The timeout of every node's watchdog, in whole seconds from 1s to 10m.",
	},
	{
		"watchdog_margin", func(t *state.Timing) *time.Duration { return &t.WatchdogMargin },
		"How much later than its timeout a watchdog can fire.",
	},
}

// defaults returns the value of k in each of state.Profiles.
func (k durationKey) defaults() (values []string) {
	for _, name := range state.Profiles {
		p, _ := state.Profile(name)
		p.AddressDeadline = p.EffectiveAddressDeadline()
		values = append(values, display.Duration(*k.field(&p)))
	}
	return values
}

func (keys durationKeys) specs() (specs clusterfile.Specs) {
	for _, k := range keys {
		syntax := schema.DurationOrZero
		if k.name == "address_deadline" {
			syntax = &schema.Schema{AnyOf: []*schema.Schema{schema.Duration, {Enum: []any{"off", false}}}}
		} else if k.name != "drain" {
			syntax = schema.Duration
		}
		defaults := display.And(k.defaults()) + " in the profiles " + display.And(state.Profiles)
		specs = append(specs, clusterfile.Spec{Name: k.name, Doc: k.doc, Default: defaults, Schema: syntax})
	}
	return specs
}

var timingSchema = func() *schema.Schema {
	profiles := schema.EnumOrBlank(state.Profiles...)
	profile := clusterfile.Spec{Name: "profile", Doc: "The profile that supplies the values that are not given.", Schema: profiles.WithDefault("default")}
	return &schema.Schema{AnyOf: []*schema.Schema{profiles, append(timingKeys.specs(), profile).Schema()}}
}()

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
	r.readDurations(fields, "timing", timingKeys, at)
	if hasHeartbeat {
		at["heartbeat"] = h.key
		r.readDurations(r.readMapping(h.val, "heartbeat", "keys such as {interval: 200ms, dead: 1s}"), "heartbeat", heartbeatKeys, at)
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

// readDurations stores the value of each field in r.cfg.Timing, and records its syntax node in at.
func (r *clusterReader) readDurations(fields []field, subject string, keys durationKeys, at map[string]*yaml.Node) {
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	if subject == "timing" {
		names = append(names, "profile")
	}
	for _, f := range r.knownFields(fields, subject, keySet{known: names}) {
		if f.name == "profile" {
			continue
		}
		value := keys[slices.Index(names, f.name)].field(&r.cfg.Timing)
		switch s, _ := scalarText(f.val); {
		case f.name == "address_deadline" && (strings.EqualFold(s, "off") || strings.EqualFold(s, "false")):
			*value = state.AddressDeadlineOff // Tools that read YAML 1.1 rewrite off as false.
		case f.name == "watchdog":
			*value = r.readWatchdogSeconds(f, "timing watchdog", *value)
		case f.name == "drain":
			*value = r.readDuration(f, "timing drain", *value, 0, time.Hour)
		default:
			*value = r.readDuration(f, subject+" "+f.name, *value, time.Millisecond, time.Hour)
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
