package config

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	ipExample = "'- {ip: 192.168.60.200/24, interface: eth0}'"
	fsExample = "'- {filesystem: /webdata, device: /dev/vdb, type: ext4}'"
)

func (r *clusterReader) resources(what string, f field) []state.ResourceConfig {
	items := r.items(f.val, "resources of "+what, "one entry per resource, such as "+ipExample)
	if len(items) > MaxResources {
		r.fail(f.key, "", "%s lists %d resources, but the maximum is %d", what, len(items), MaxResources)
		return nil
	}
	if len(items) == 0 && (isNull(f.val) || f.val.Type() == ast.SequenceType) {
		r.fail(f.valueOrKey(), "write an entry such as "+ipExample, "%s has no resources", what)
	}
	if r.inAll += len(items); r.inAll > r.maxInAll {
		return nil // only counted
	}
	var out []state.ResourceConfig
	for _, it := range r.withoutStrayEntries(items) {
		if res, ok := r.resource("a resource of "+what, it); ok {
			if first := r.places["id/"+string(res.ID)]; first != nil {
				line, _ := positionOf(first)
				r.fail(it, "a resource can appear only once, in one group", "resource %s appears twice (first on line %d)", res.ID, line)
				continue
			}
			r.places["id/"+string(res.ID)] = it
			out = append(out, res)
		}
	}
	return out
}

func (r *clusterReader) resource(what string, n ast.Node) (state.ResourceConfig, bool) {
	before := len(r.errs) + r.more
	var res state.ResourceConfig
	var own []field
	var clone *field
	kind, mixed := "", false
	known := resourceKeys
	for _, key := range keysOf(n) {
		if k, ok := kinds.Lookup(key); ok {
			known.fitting = slices.Concat([]string{k.Name}, k.Keys, operationKeys)
		}
	}
	if slices.Contains(keysOf(n), "ocf") {
		known.other = "if it is a parameter of the agent, move it under 'params:'"
	}
	if s, _ := scalarText(n); strings.HasSuffix(s, ".service") && !strings.ContainsAny(s, " :=;") {
		r.failEdit(n, replacing(s, "systemd: "+s), writeAdvice("systemd", s), "%s does not specify its kind", what)
		return res, false
	}
	fields := r.fields(n, what, ipExample+" or "+fsExample)
	if r.mountPointElsewhere(fields) {
		return res, false
	}
	for _, f := range fields {
		switch {
		case !r.known(f, what, known):
		case f.name == "clone":
			clone = &f
		case r.operation(what, f, &res):
		default:
			if slices.Contains(kindNames, f.name) {
				if kind != "" {
					r.fail(f.key, "split it into two entries", "%s has two kinds, '%s' and '%s'", what, kind, f.name)
					mixed = true
				}
				kind = f.name
				if s, ok := f.val.(*ast.SequenceNode); ok && len(s.Values) > 1 {
					r.fail(f.val, "write a separate entry for each", "%s accepts only one '%s'", what, kind)
					mixed = true
				}
			}
			own = append(own, f)
		}
	}
	r.unknownKey = len(r.errs)+r.more > before
	k, ok := kinds.Lookup(kind)
	switch {
	case mixed:
	case ok:
		e := r.kindEntry(what, n, own, append([]string{kind}, k.Keys...), func(f field) { r.foreignKey(what, f, kind) })
		k.Read(e, &res)
		if !e.Bad() && len(res.Deep) > 0 && !k.Deep {
			r.fail(n, "remove 'depth' from its monitor", "%s is of kind '%s', which does not support deep health checks", what, kind)
		}
		if !e.Bad() && clone != nil {
			r.clone(*clone, &res)
		}
		if !e.Bad() && res.RunsEverywhere() {
			r.refuseIdleKeys(fields, &res)
		}
	case len(r.errs)+r.more == before:
		r.fail(n, "write "+ipExample+" or "+fsExample, "%s does not specify its kind with one of the keys %s", what,
			strings.Join(kindNames, ", "))
	}
	return res, len(r.errs)+r.more == before
}

// mountPointElsewhere refuses a file system whose key 'filesystem' holds its type or its device, as in other programs,
// and reports whether it is one.
func (r *clusterReader) mountPointElsewhere(fields []field) bool {
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == "filesystem" })
	if i < 0 {
		return false
	}
	value, _ := scalarText(fields[i].val)
	is := filesystem.SuggestKey(value)
	if is == "" {
		return false
	}
	what := fmt.Sprintf("'filesystem' must be the mount point, but %s is a %s", clip(value), is)
	j := slices.IndexFunc(fields, func(f field) bool { return f.name != "filesystem" && synonym(f.name, kindNames) == "filesystem" })
	switch {
	case slices.ContainsFunc(fields, func(f field) bool { return f.name == is }):
		r.fail(fields[i].val, "write the mount point, such as 'filesystem: /webdata'", "%s", what)
	case j < 0:
		r.fail(fields[i].val, writeAdvice(is, value)+" and the mount point, such as 'filesystem: /webdata'", "%s", what)
	default:
		r.failEdit(fields[i].key, replacing("filesystem", is), writeAdvice(is, value), "%s", what)
		mount, _ := scalarText(fields[j].val)
		r.failEdit(fields[j].key, replacing(fields[j].name, "filesystem"), writeAdvice("filesystem", mount),
			"'%s' is not a key of a file system", fields[j].name)
	}
	return true
}

// minMonitor is the shortest time between two checks.
const minMonitor = 200 * time.Millisecond

// operationKeys are the keys that every kind of resource has.
var operationKeys = []string{"monitor", "start_timeout", "stop_timeout", "on_fail", "clone"}

const onFailWords = "restart, move, stop, fence or ignore"

// monitorKeys are those of a monitor, and of each of its checks in depth.
var monitorKeys = keys{known: []string{"interval", "timeout", "depth"}}

const monitorExample = "{interval: 10s, timeout: 5s}"

// operation reads a key that every kind of resource has, and reports whether it is one.
func (r *clusterReader) operation(what string, f field, res *state.ResourceConfig) bool {
	switch f.name {
	case "monitor":
		r.monitor("monitor of "+what, f, res)
	case "start_timeout":
		res.StartTimeout = r.duration(f, "start_timeout of "+what, 0, 100*time.Millisecond, time.Hour)
	case "stop_timeout":
		res.StopTimeout = r.duration(f, "stop_timeout of "+what, 0, 100*time.Millisecond, time.Hour)
	case "on_fail":
		res.OnFail = r.onFail(f)
	default:
		return false
	}
	return true
}

// onFail reads the answer to a failed monitor; empty stands for restart, the default.
func (r *clusterReader) onFail(f field) string {
	s, ok := r.text(f, "on_fail", onFailWords)
	switch {
	case !ok, s == state.OnFailRestart:
	case s == state.OnFailMove, s == state.OnFailStop, s == state.OnFailFence, s == state.OnFailIgnore:
		return s
	default:
		r.fail(f.val, "use "+onFailWords, "invalid on_fail action '%s'", clip(s))
	}
	return ""
}

// onStopFail reads what to do when a stop fails. Without the key the planner decides.
func (r *clusterReader) onStopFail(what string, f field) string {
	const words = state.OnStopFailFence + " or " + state.OnStopFailBlock
	s, ok := r.text(f, "on_stop_fail of "+what, words)
	if ok && s != state.OnStopFailFence && s != state.OnStopFailBlock {
		r.fail(f.val, "use "+words+", or remove the line to fence the node only if another node can take over, and only once",
			"on_stop_fail of %s has the invalid value '%s'", what, clip(s))
	}
	return s
}

// limit reads "COUNT in WINDOW", or off for none at all.
func (r *clusterReader) limit(what string, f field, most int, longest time.Duration) *state.Limit {
	example := "'3 in 10m', or off"
	s, ok := r.text(f, what, example)
	if !ok {
		return nil
	}
	if s == "off" {
		return &state.Limit{Window: time.Minute}
	}
	n, d, ok := parseLimit(s)
	if !ok || n < 0 || n > most || d < time.Second || d > longest {
		r.fail(f.val, "write "+example, "%s is '%s', but must be a count from 0 to %d within a period of 1s to %s", what, clip(s), most, short(longest))
		return nil
	}
	return &state.Limit{Count: n, Window: d}
}

func (r *clusterReader) monitor(what string, f field, res *state.ResourceConfig) {
	var fields []field
	if _, ok := scalarText(f.val); ok && !isNull(f.val) { // the interval alone
		fields = []field{{name: "interval", key: f.key, val: f.val}}
	} else {
		fields = r.fields(f.val, "monitor", monitorExample)
	}
	for _, k := range fields {
		if !r.known(k, what, monitorKeys) {
			continue
		}
		switch k.name {
		case "interval":
			res.Monitor = r.duration(k, "monitor interval", DefaultMonitor, minMonitor, time.Hour)
		case "timeout":
			res.MonitorTimeout = r.duration(k, "monitor timeout", 0, 100*time.Millisecond, time.Hour)
		case "depth":
			res.Deep = r.depths(what, k)
		}
	}
}

// depths reads checks of a depth, shallowest first.
func (r *clusterReader) depths(what string, f field) []state.DeepMonitor {
	const (
		entry   = "{depth: 10, interval: 1m, timeout: 40s}"
		example = "[" + entry + "]"
	)
	var out []state.DeepMonitor
	for _, it := range r.items(f.val, "depth of "+what, example) {
		d, before := state.DeepMonitor{Interval: time.Minute}, len(r.errs)+r.more
		for _, k := range r.fields(it, "depth of "+what, entry) {
			if !r.known(k, "depth of "+what, monitorKeys) {
				continue
			}
			switch k.name {
			case "depth":
				d.Depth = r.integer(k, "depth of "+what, 1, state.MaxMonitorDepth)
			case "interval":
				d.Interval = r.duration(k, "interval of a deep check in the "+what, time.Minute, 200*time.Millisecond, time.Hour)
			case "timeout":
				d.Timeout = r.duration(k, "timeout of a deep check in the "+what, 0, 100*time.Millisecond, time.Hour)
			}
		}
		if len(r.errs)+r.more > before {
			return nil
		}
		if d.Depth == 0 {
			r.fail(it, "add a depth, such as 'depth: 10'", "a deep check in the %s has no depth", what)
			return nil
		}
		out = append(out, d)
	}
	if len(out) > state.MaxDeepMonitors {
		r.fail(f.key, "", "%s has %d deep checks, but the maximum is %d", what, len(out), state.MaxDeepMonitors)
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].Depth < out[j].Depth })
	return out
}
