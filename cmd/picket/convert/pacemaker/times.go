package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// inherit adds to primitives what their templates have, and the parameters of the resources around them.
func (im *importer) inherit() {
	for _, p := range im.primitives {
		if t := im.byID[p.template]; t != nil {
			if p.class == "" {
				p.class, p.provider, p.agent = t.class, t.provider, t.agent
			}
			p.params, p.meta = append(p.params, t.params...), append(p.meta, t.meta...)
			for _, o := range t.ops {
				if !slices.ContainsFunc(p.ops, func(q op) bool { return q.name == o.name && interval(q) == interval(o) }) {
					p.ops = append(p.ops, o)
				}
			}
		}
		for o := p.in; o != nil; o = o.in {
			p.params = append(p.params, o.params...)
		}
	}
}

func interval(o op) time.Duration {
	d, _ := duration(o.pairs.get("interval"))
	return d
}

// duration reads a time: seconds unless a unit follows, or as in ISO 8601 (PT1M30S).
func duration(s string) (time.Duration, bool) {
	if rest, ok := strings.CutPrefix(strings.ToUpper(s), "PT"); ok {
		d, err := time.ParseDuration(strings.ToLower(rest))
		return d, err == nil && d >= 0
	}
	return convert.Duration(s)
}

// onFail are the words of picket for what Pacemaker does after a failed monitor.
var onFail = map[string]string{
	"restart": "", "stop": state.OnFailStop, "fence": state.OnFailFence, "ignore": state.OnFailIgnore,
	"block": state.OnFailIgnore, "standby": state.OnFailMove, "demote": "", "restart-container": "",
}

// repeats reports whether an operation is a monitor that is repeated while the resource runs.
func (o op) repeats() bool {
	role := o.pairs.get("role")
	return o.name == "monitor" && !no(o.pairs.get("enabled")) && interval(o) != 0 &&
		!isUnpromoted(role) && !strings.EqualFold(role, "stopped")
}

// depth is the depth of a monitor, 0 for the usual one.
func (o op) depth() int {
	n, _ := strconv.Atoi(o.pairs.get("OCF_CHECK_LEVEL"))
	return max(n, 0)
}

// timeKeys are the keys that bound operations: a promotion is a start, and a demotion a stop.
var timeKeys = map[string]string{
	"start": "start_timeout", "promote": "start_timeout", "stop": "stop_timeout", "demote": "stop_timeout",
}

// times adds the keys that the operations of a resource give.
func (im *importer) times(r *resource, out *convert.Resource) {
	// What picket does itself needs none of the times of its agent.
	native := out.Conf.IP != nil || out.Conf.Copies == state.Promoted
	copied := r.fate == everywhere || r.promotes()
	add := func(key, v string) {
		if !slices.ContainsFunc(out.Keys, func(p convert.Pair) bool { return p.Key == key }) {
			out.Keys = append(out.Keys, convert.Pair{Key: key, Value: v, YAML: true})
		}
	}
	longest := map[string]time.Duration{}
	for _, o := range r.ops {
		timeout, _ := duration(o.pairs.get("timeout"))
		fail := strings.ToLower(o.pairs.get("on-fail"))
		switch {
		case no(o.pairs.get("enabled")):
			im.note(o.line, "operations that are switched off", r.id,
				"picket always watches what it runs; 'on_fail: ignore' lets a failure be")
		case o.name == "monitor":
			if o.repeats() && o.depth() == 0 && onFail[fail] != "" && r.fate == once {
				add("on_fail", onFail[fail])
			}
		case native:
		case timeKeys[o.name] == "":
			im.note(o.line, "other operations", r.id, "picket has times for a start, a stop and a check, and no others")
		case timeout >= 100*time.Millisecond:
			longest[timeKeys[o.name]] = max(longest[timeKeys[o.name]], timeout)
		}
		if copied && !native && o.repeats() && o.depth() > 0 {
			im.lost(r.line, "see what the agent leaves unchecked without it",
				"%s is checked without OCF_CHECK_LEVEL: a resource with a copy on each node has the usual check only", show(r.id))
		}
		if r.fate == everywhere && o.repeats() && onFail[fail] != "" {
			im.note(o.line, "on-fail", r.id, "a clone that fails is restarted, and groups that need it leave its node")
		}
		if o.name == "stop" && fail == "ignore" {
			im.unsafe(o.line, "",
				"a stop of %s that failed counted as done: two nodes could have it; picket fences the node", show(r.id))
		}
	}
	if native {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(longest)) {
		add(key, convert.Time(min(longest[key], time.Hour)))
	}
	t, _ := duration(cmp.Or(im.cib.opDefaults.get("timeout"), im.cib.properties.get("default-action-timeout")))
	if t >= time.Second {
		add("start_timeout", convert.Time(min(t, time.Hour)))
		add("stop_timeout", convert.Time(min(t, time.Hour)))
	}
	if s := r.monitor(out.Conf.OCF != nil && !copied); s != "" {
		add("monitor", s)
	}
}

// monitor is the value of the key monitor: that of the most frequent one, and for agents of OCF the deeper ones, too.
// It is "" if no monitor is repeated.
func (r *resource) monitor(ocf bool) string {
	var every, timeout time.Duration
	var deeper []string
	seen := map[int]bool{}
	for _, o := range r.ops {
		if !o.repeats() {
			continue
		}
		i := min(max(interval(o), 200*time.Millisecond), time.Hour)
		t, _ := duration(o.pairs.get("timeout"))
		t = min(t, 30*time.Minute) // a stop may have to wait for it
		n := o.depth()
		switch {
		case n == 0 && (every == 0 || i < every):
			every, timeout = i, t
		case n > 0 && ocf && n <= state.MaxDepth && len(deeper) < state.MaxDeep && !seen[n]:
			seen[n] = true
			depth := convert.Pair{Key: "depth", Value: strconv.Itoa(n)}
			deeper = append(deeper, convert.Map(append([]convert.Pair{depth}, frequency(i, t)...)...))
		}
	}
	if every == 0 && len(deeper) == 0 {
		return ""
	}
	keys := frequency(cmp.Or(every, time.Minute), timeout)
	if len(deeper) > 0 {
		keys = append(keys, convert.Pair{Key: "depth", Value: "[" + strings.Join(deeper, ", ") + "]", YAML: true})
	}
	return convert.Map(keys...)
}

func frequency(interval, timeout time.Duration) []convert.Pair {
	keys := []convert.Pair{{Key: "interval", Value: convert.Time(interval)}}
	if timeout >= 100*time.Millisecond {
		keys = append(keys, convert.Pair{Key: "timeout", Value: convert.Time(timeout)})
	}
	return keys
}

// restarts is the value of the key restarts: with migration-threshold N Pacemaker moves a resource at the Nth failure,
// after N-1 restarts.
func (im *importer) restarts(u *unit) string {
	least, window := infinity, time.Duration(0)
	for _, p := range u.members {
		s := im.meta(p, "migration-threshold")
		if n := score(s); s != "" && n > 0 && n < least {
			least = n
		}
		d, _ := duration(im.meta(p, "failure-timeout"))
		window = max(window, d)
	}
	switch {
	case least == infinity:
		return ""
	case least == 1:
		return "off"
	case window < time.Second:
		window = state.MaxRestartWindow
	}
	return fmt.Sprintf("%d in %s", min(least-1, state.MaxRestarts), convert.Time(min(window, state.MaxRestartWindow)))
}

// stopFails is the value of the key on_stop_fail.
func (u *unit) stopFails() string {
	for _, p := range u.members {
		for _, o := range p.ops {
			if f := strings.ToLower(o.pairs.get("on-fail")); o.name == "stop" && f == "block" {
				return state.OnStopFailBlock
			}
		}
	}
	return ""
}
