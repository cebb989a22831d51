package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// inheritSettings adds to each primitive the settings of its template and the parameters of its enclosing
// resources.
func (im *importer) inheritSettings() {
	for _, p := range im.primitives {
		if t := im.byID[p.template]; t != nil {
			if p.class == "" {
				p.class, p.provider, p.agent = t.class, t.provider, t.agent
			}
			p.params, p.meta = append(p.params, im.copySettings(p.e, t.params)...), append(p.meta, im.copySettings(p.e, t.meta)...)
			p.utilization = append(p.utilization, im.copySettings(p.e, t.utilization)...)
			for _, o := range t.ops {
				if !slices.ContainsFunc(p.ops, func(q op) bool { return q.name == o.name && opInterval(q) == opInterval(o) }) {
					o.e = &elem{name: "op", attrs: o.e.attrs, parent: p.e}
					o.pairs = im.copySettings(o.e, o.pairs)
					p.ops = append(p.ops, o)
				}
			}
		}
		for o := p.parent; o != nil; o = o.parent {
			p.params = append(p.params, o.params...)
		}
	}
}

// copySettings returns copies of a template's settings, which are tracked as settings of another element.
func (im *importer) copySettings(in *elem, list pairs) (out pairs) {
	list.markUsed()
	for _, p := range list {
		c := im.newTrackedSetting(in, p.usage.name, p.value, p.line)
		c.name = p.name
		out = append(out, c)
	}
	return out
}

func opInterval(o op) time.Duration {
	d, _ := parseDuration(o.pairs.get("interval"))
	return d
}

// parseDuration parses a Pacemaker duration: a number with an optional unit (seconds by default), or an ISO
// 8601 duration such as PT1M30S.
func parseDuration(s string) (time.Duration, bool) {
	if rest, ok := strings.CutPrefix(strings.ToUpper(s), "PT"); ok {
		d, err := time.ParseDuration(strings.ToLower(rest))
		return d, err == nil && d >= 0
	}
	return convert.ParseDuration(s)
}

// takeDuration returns a duration, limited to the range that picket accepts. It reports a value outside the range.
func (im *importer) takeDuration(list pairs, name string, least, most time.Duration) (time.Duration, bool) {
	d, ok := parseDuration(list.takeIf(isDuration, name))
	limited := min(max(d, least), most)
	if ok && limited != d {
		im.reportApproximated(list.effective(name), "the nearest value that picket accepts is "+display.Duration(limited))
	}
	return limited, ok
}

// onFailPolicies maps the on-fail values of a monitor to values of on_fail ("" is the default), with a
// description of any difference in behavior.
var onFailPolicies = map[string]struct{ value, difference string }{
	"restart": {},
	"stop":    {value: state.OnFailStop},
	"fence":   {value: state.OnFailFence},
	"ignore":  {value: state.OnFailIgnore},
	"block":   {state.OnFailIgnore, "this becomes 'on_fail: ignore', so picket does not recover the resource but can still stop or move it"},
	"standby": {state.OnFailMove, "this becomes 'on_fail: move', which moves only this group and does not put the node in standby"},
	"demote":  {"", "picket recovers the group as for on-fail=restart instead of only demoting the resource"},
}

// isRecurringMonitor reports whether the operation is an enabled, recurring monitor for a running or promoted
// instance.
func (o op) isRecurringMonitor() bool {
	role := o.pairs.get("role")
	return o.name == "monitor" && !isSetAndNotTrue(o.pairs.get("enabled")) && opInterval(o) != 0 &&
		!isUnpromoted(role) && !strings.EqualFold(role, "stopped")
}

// depth returns the OCF_CHECK_LEVEL of a monitor, which is 0 for the basic check.
func (o op) depth() int {
	n, _ := strconv.Atoi(o.pairs.get("OCF_CHECK_LEVEL"))
	return max(n, 0)
}

// timeoutKeys maps operations to the configuration keys that limit their duration. picket treats a promotion as
// a start and a demotion as a stop.
var timeoutKeys = map[string]string{
	"start": "start_timeout", "promote": "start_timeout", "stop": "stop_timeout", "demote": "stop_timeout",
}

// addKey adds a key to a resource unless it has the key already, and reports whether it did.
func addKey(out *convert.Resource, key, value string) bool {
	if slices.ContainsFunc(out.Keys, func(p convert.Pair) bool { return p.Key == key }) {
		return false
	}
	out.Keys = append(out.Keys, convert.Pair{Key: key, Value: value, YAML: true})
	return true
}

// convertOperations translates the operations of a primitive into timeout, monitor and on_fail keys of out.
func (im *importer) convertOperations(r *resource, out *convert.Resource) {
	// The resources that picket implements itself do not need the timeouts of their agents.
	native := out.Conf.IP != nil || out.Conf.Copies == state.Promoted
	cloned := r.disposition == dispClone || r.inPromotableClone()
	var enabled []op
	for _, o := range r.ops {
		if isSetAndNotTrue(o.pairs.get("enabled")) {
			im.reportUnusedAsDropped(o.pairs, "the operation is disabled, but picket monitors every resource; set 'on_fail: ignore' to ignore failures")
			continue
		}
		o.pairs.take("enabled")
		enabled = append(enabled, o)
		im.convertOnFail(r, o, out)
		if cloned && !native && o.isRecurringMonitor() && o.depth() > 0 {
			im.noteLost(r.line, "check what the agent does not verify without it",
				"%s is monitored without OCF_CHECK_LEVEL, because picket runs only the basic check on cloned resources", printable(r.id))
		}
	}
	if !slices.ContainsFunc(r.ops, func(o op) bool { return o.name == "monitor" && opInterval(o) != 0 }) {
		im.notes = append(im.notes, note{convert.Mapped, r.e, r.line, "monitoring",
			"Pacemaker ran no recurring monitor, but picket monitors every resource and recovers it when it fails"})
	}
	if native {
		for _, o := range enabled {
			im.reportUnusedAsDropped(o.pairs.without("on-fail"), "picket implements this resource type itself and uses its own intervals and timeouts")
		}
		return
	}
	im.addTimeouts(r, enabled, out)
	if s := im.monitorValue(r, out.Conf.OCF != nil && !cloned); s != "" {
		addKey(out, "monitor", s)
	}
	for _, o := range enabled {
		if o.name == "monitor" && o.pairs.unused().get("interval") != "" {
			im.reportUnusedAsDropped(o.pairs, "picket has one recurring monitor for each check level, and none for probes or for specific roles")
		}
	}
}

// without returns the settings except those with the given name.
func (p pairs) without(name string) pairs {
	return slices.DeleteFunc(slices.Clone(p), func(x nameValue) bool { return x.name == name })
}

// convertOnFail translates the on-fail option of an operation. onStopFailValue handles on-fail=block for a
// stop.
func (im *importer) convertOnFail(r *resource, o op, out *convert.Resource) {
	setting, fail := o.pairs.effective("on-fail"), strings.ToLower(o.pairs.get("on-fail"))
	policy, supported := onFailPolicies[fail]
	switch {
	case o.name == "stop":
		if o.pairs.takeIf(oneOf("fence", "ignore"), "on-fail"); fail == "ignore" {
			im.noteUnsafe(o.line, "",
				"Pacemaker ignored a failed stop of %s, so it could run on two nodes at once; picket fences the node instead", printable(r.id))
		}
	case !o.isRecurringMonitor() || o.depth() > 0 || !supported || fail == "restart":
		o.pairs.takeIf(oneOf("restart"), "on-fail")
	case r.disposition == dispClone:
		im.reportUnusedAsDropped(setting, "picket restarts a failed clone instance, and moves the groups that depend on it to another node")
	case policy.value != "" && !addKey(out, "on_fail", policy.value):
		im.reportUnusedAsDropped(setting, "picket has one failure policy for each resource, and the first monitor's policy was used")
	case policy.difference != "":
		im.reportApproximated(setting, policy.difference)
	default:
		setting.markUsed()
	}
}

// timeoutOptions returns the settings that determine the timeout of an operation, in order of precedence.
func (im *importer) timeoutOptions(own pairs) pairs {
	all := slices.Concat(own, im.cib.opDefaults, im.cib.properties.renamed("default-action-timeout", "timeout"))
	// A timeout that is invalid or too short for any agent stays unused.
	return slices.DeleteFunc(all, func(p nameValue) bool {
		d, _ := parseDuration(p.value)
		return p.name != "timeout" || d < 100*time.Millisecond
	})
}

// addTimeouts adds start_timeout and stop_timeout to out.
func (im *importer) addTimeouts(r *resource, ops []op, out *convert.Resource) {
	own := map[string]pairs{}
	for _, o := range ops {
		switch key := timeoutKeys[o.name]; {
		case o.name == "monitor":
		case key == "", (o.name == "promote" || o.name == "demote") && !r.inPromotableClone():
			im.reportUnusedAsDropped(o.pairs, "picket has timeouts only for starting, stopping and monitoring a resource")
		default:
			o.pairs.takeIf(func(s string) bool { return isDuration(s) && opInterval(o) == 0 }, "interval")
			own[key] = append(own[key], o.pairs.effective("timeout")...)
		}
	}
	for _, key := range []string{"start_timeout", "stop_timeout"} {
		slices.SortStableFunc(own[key], func(a, b nameValue) int {
			x, _ := parseDuration(a.value)
			y, _ := parseDuration(b.value)
			return cmp.Compare(y, x)
		})
		if d, ok := im.takeDuration(im.timeoutOptions(own[key]), "timeout", 0, time.Hour); ok {
			addKey(out, key, display.Duration(d))
		}
		if r.inPromotableClone() {
			im.reportApproximated(own[key], "picket has one timeout for start and promote and one for stop and demote; the longer value is used")
		}
	}
}

// monitorValue returns the value of the monitor key: the most frequent basic monitor and, if deep is set, the
// monitors with an OCF_CHECK_LEVEL. It returns "" if the resource has no recurring monitor.
func (im *importer) monitorValue(r *resource, deep bool) string {
	var basic *op
	var deeper []string
	seen := map[int]bool{}
	for _, o := range r.ops {
		switch n := o.depth(); {
		case !o.isRecurringMonitor():
		case n == 0 && (basic == nil || opInterval(o) < opInterval(*basic)):
			basic = &o
		case n > 0 && deep && n <= state.MaxMonitorDepth && len(deeper) < state.MaxDeepMonitors && !seen[n]:
			seen[n] = true
			depth := convert.Pair{Key: "depth", Value: strconv.Itoa(n)}
			deeper = append(deeper, convert.YAMLFlowMap(append([]convert.Pair{depth}, im.monitorTiming(r, o)...)...))
		}
	}
	var keys []convert.Pair
	switch {
	case basic != nil:
		keys = im.monitorTiming(r, *basic)
	case len(deeper) > 0:
		keys = []convert.Pair{{Key: "interval", Value: display.Duration(time.Minute)}}
	default:
		return ""
	}
	if len(deeper) > 0 {
		keys = append(keys, convert.Pair{Key: "depth", Value: "[" + strings.Join(deeper, ", ") + "]", YAML: true})
	}
	return convert.YAMLFlowMap(keys...)
}

// monitorTiming returns the interval and timeout keys of an imported monitor.
func (im *importer) monitorTiming(r *resource, o op) []convert.Pair {
	o.pairs.takeIf(isInteger, "OCF_CHECK_LEVEL")
	if role := o.pairs.takeIf(oneOf("started"), "role"); isPromoted(role) && r.inPromotableClone() {
		im.reportApproximated(o.pairs.effective("role"), "picket uses the same monitor settings for all roles")
	}
	interval, _ := im.takeDuration(o.pairs, "interval", 200*time.Millisecond, time.Hour)
	keys := []convert.Pair{{Key: "interval", Value: display.Duration(interval)}}
	// A stop may have to wait for a running monitor.
	if d, ok := im.takeDuration(im.timeoutOptions(o.pairs), "timeout", 0, 30*time.Minute); ok {
		keys = append(keys, convert.Pair{Key: "timeout", Value: display.Duration(d)})
	}
	return keys
}

// restartsKeyValue returns the value of the restarts key, or "" for the default. With migration-threshold=N,
// Pacemaker moves a resource at the Nth failure, after N-1 restarts.
func (im *importer) restartsKeyValue(u *unit) string {
	least, window := infinity, time.Duration(0)
	var settings pairs
	for _, p := range u.members {
		meta := im.effectiveMeta(p)
		if s := meta.takeIf(isScore, "migration-threshold"); isScore(s) {
			settings = append(settings, meta.effective("migration-threshold")...)
			if n := parseScore(s); n > 0 {
				least = min(least, n)
			}
		}
		if d, ok := parseDuration(meta.takeIf(isDuration, "failure-timeout")); ok {
			settings = append(settings, meta.effective("failure-timeout")...)
			window = max(window, d)
		}
	}
	if least == infinity {
		im.reportApproximated(settings, "picket always limits restarts, and the group gets the default value of 'restarts'")
		return ""
	}
	im.reportApproximated(settings, "picket counts failures for a whole group; 'restarts' is derived from the lowest threshold "+
		"and the longest timeout of its resources")
	switch {
	case least == 1:
		return "off"
	case window < time.Second:
		window = state.MaxRestartWindow
	}
	return fmt.Sprintf("%d in %s", min(least-1, state.MaxRestarts), display.Duration(min(window, state.MaxRestartWindow)))
}

// onStopFailValue returns the value of the on_stop_fail key, or "" for the default.
func (im *importer) onStopFailValue(u *unit) (value string) {
	for _, p := range u.members {
		for _, o := range p.ops {
			if o.name == "stop" && !isSetAndNotTrue(o.pairs.get("enabled")) && strings.EqualFold(o.pairs.get("on-fail"), "block") {
				value = state.OnStopFailBlock
				im.reportApproximated(o.pairs.effective("on-fail"), "this becomes 'on_stop_fail: block', which applies to all resources of the group")
			}
		}
	}
	return value
}
