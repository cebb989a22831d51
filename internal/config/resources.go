package config

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	ipResourceExample         = "'- {ip: 192.168.60.200/24, interface: eth0}'"
	filesystemResourceExample = "'- {filesystem: /webdata, device: /dev/vdb, type: ext4}'"
)

func (r *clusterReader) readResources(subject string, f field) []state.ResourceConfig {
	items := r.readList(f.val, "resources of "+subject, "one entry per resource, such as "+ipResourceExample)
	if len(items) > MaxResources {
		r.fail(f.key, "", "%s lists %d resources, but the maximum is %d", subject, len(items), MaxResources)
		return nil
	}
	if len(items) == 0 && (isNull(f.val) || isList(f.val)) {
		r.fail(f.valueOrKey(), "write an entry such as "+ipResourceExample, "%s has no resources", subject)
	}
	if r.totalResources += len(items); r.totalResources > r.maxTotalResources {
		return nil // Beyond the limit, resources are only counted. readGroups reports the error.
	}
	var out []state.ResourceConfig
	for _, it := range r.rejectStrayEntries(items) {
		if res, ok := r.readResource("a resource of "+subject, it); ok {
			if name, hasArguments := redact.WithoutArguments(res.ID); hasArguments {
				r.names[string(res.ID)] = name
			}
			if first := r.nodeAt["id/"+string(res.ID)]; first != nil {
				line, _ := positionOf(first)
				r.fail(it, "a resource can appear only once, in one group", "resource %s appears twice (first on line %d)", res.ID, line)
				continue
			}
			r.nodeAt["id/"+string(res.ID)] = it
			out = append(out, res)
		}
	}
	return out
}

// keysOfResource returns the keys of the kind that one of the present keys names, or the keys of all kinds if none does.
func keysOfResource(present []string) []string {
	for _, key := range slices.Backward(present) {
		if k, ok := kinds.Lookup(key); ok && slices.Contains(resourceKindNames, key) {
			return slices.Concat(k.Keys.Names(), commonResourceKeys.Names())
		}
	}
	return resourceKeys.known
}

// readResource reads one entry of a "resources" list and reports whether it is valid. It handles the common
// keys itself and passes the others to the package that implements the resource's kind.
func (r *clusterReader) readResource(subject string, n *yaml.Node) (state.ResourceConfig, bool) {
	errsBefore := len(r.errs) + r.omittedErrs
	common := resourceReader{clusterReader: r, subject: subject}
	var kindFields, commonFields []field
	kind, mixed := "", false
	known := resourceKeys
	known.suggestable = keysOfResource(mappingKeys(n))
	if slices.Contains(mappingKeys(n), "ocf") {
		known.fallbackAdvice = "if it is a parameter of the agent, move it under 'params:'"
	}
	if s, _ := scalarText(n); strings.HasSuffix(s, ".service") && !strings.ContainsAny(s, " :=;") {
		r.fail(n, adviceToWrite("systemd", s), "%s does not specify its kind", subject)
		return state.ResourceConfig{}, false
	}
	fields := r.readMapping(n, subject, ipResourceExample+" or "+filesystemResourceExample)
	if r.rejectMisusedFilesystemKey(fields) {
		return state.ResourceConfig{}, false
	}
	for _, f := range fields {
		switch {
		case !r.checkKey(f, subject, known):
		case slices.Contains(commonResourceKeys.Names(), f.name):
			commonFields = append(commonFields, f)
		default:
			if slices.Contains(resourceKindNames, f.name) {
				if kind != "" {
					r.fail(f.key, "split it into two entries", "%s has two kinds, '%s' and '%s'", subject, kind, f.name)
					mixed = true
				}
				kind = f.name
				if isList(f.val) && len(f.val.Content) > 1 && kind != state.PoolKind { // Pools are paused together.
					r.fail(f.val, "write a separate entry for each", "%s accepts only one '%s'", subject, kind)
					mixed = true
				}
			}
			kindFields = append(kindFields, f)
		}
	}
	readKeys(r.document, commonResourceKeys, "%s of "+subject, commonFields, &common)
	res := common.resource
	r.hasUnknownKey = len(r.errs)+r.omittedErrs > errsBefore
	k, ok := kinds.Lookup(kind)
	switch {
	case mixed:
	case ok:
		e := r.newKindEntry(subject, n, kindFields, k.Keys.Names(), func(f field) { r.failKeyOfOtherKind(subject, f, kind) })
		k.Read(e, &res)
		if !e.Bad() && len(res.Deep) > 0 && !k.Deep {
			r.fail(n, "remove 'depth' from its monitor", "%s is of kind '%s', which does not support deep health checks", subject, kind)
		}
		if clone, ok := fieldsByName(commonFields)["clone"]; ok && !e.Bad() {
			r.readClone(clone, &res)
		}
		if !e.Bad() && res.RunsEverywhere() {
			r.rejectIneffectiveKeys(fields, &res)
		}
	case len(r.errs)+r.omittedErrs == errsBefore:
		r.fail(n, "write "+ipResourceExample+" or "+filesystemResourceExample, "%s does not specify its kind with one of the keys %s", subject,
			strings.Join(resourceKindNames, ", "))
	}
	r.declarations[res.ID] = common.declared
	return res, len(r.errs)+r.omittedErrs == errsBefore
}

// rejectMisusedFilesystemKey records an error if the key "filesystem" holds a file system type or a device, as
// it does in other programs, instead of the mount point. It reports whether it did so.
func (r *clusterReader) rejectMisusedFilesystemKey(fields []field) bool {
	i := slices.IndexFunc(fields, func(f field) bool { return f.name == "filesystem" })
	if i < 0 {
		return false
	}
	value, _ := scalarText(fields[i].val)
	meantKey := filesystem.SuggestKey(value)
	if meantKey == "" {
		return false
	}
	problem := fmt.Sprintf("'filesystem' must be the mount point, but %s is a %s", clip(value), meantKey)
	j := slices.IndexFunc(fields, func(f field) bool {
		return f.name != "filesystem" && resolveSynonym(f.name, resourceKindNames) == "filesystem"
	})
	switch {
	case slices.ContainsFunc(fields, func(f field) bool { return f.name == meantKey }):
		r.fail(fields[i].val, "write the mount point, such as 'filesystem: /webdata'", "%s", problem)
	case j < 0:
		r.fail(fields[i].val, adviceToWrite(meantKey, value)+" and the mount point, such as 'filesystem: /webdata'", "%s", problem)
	default:
		r.fail(fields[i].key, adviceToWrite(meantKey, value), "%s", problem)
		mount, _ := scalarText(fields[j].val)
		r.fail(fields[j].key, adviceToWrite("filesystem", mount),
			"'%s' is not a key of a file system", fields[j].name)
	}
	return true
}

// minMonitorInterval is the minimum interval between two health checks of a resource.
const minMonitorInterval = 200 * time.Millisecond

const onFailChoices = "restart, move, stop, fence or ignore"

const monitorExample = "{interval: 10s, timeout: 5s}"

// readOnFail reads the action to take when a health check fails. It returns "" for the default action, restart.
func (r *clusterReader) readOnFail(f field) string {
	s, ok := r.readText(f, "on_fail", onFailChoices)
	switch {
	case !ok, s == state.OnFailRestart:
	case s == state.OnFailMove, s == state.OnFailStop, s == state.OnFailFence, s == state.OnFailIgnore:
		return s
	default:
		r.fail(f.val, "use "+onFailChoices, "invalid on_fail action '%s'", clip(s))
	}
	return ""
}

// readOnStopFail reads the action to take when a stop fails. If the key is absent, the planner chooses the
// action.
func (r *clusterReader) readOnStopFail(subject string, f field) string {
	const words = state.OnStopFailFence + " or " + state.OnStopFailBlock
	s, ok := r.readText(f, "on_stop_fail of "+subject, words)
	if ok && s != state.OnStopFailFence && s != state.OnStopFailBlock {
		r.fail(f.val, "use "+words+", or remove the line to fence the node only if another node can take over, and only once",
			"on_stop_fail of %s has the invalid value '%s'", subject, clip(s))
	}
	return s
}

// readRateLimit reads "COUNT in WINDOW", or "off", which means a count of zero. It returns nil on error.
func (r *clusterReader) readRateLimit(subject string, f field, maxCount int, maxWindow time.Duration) *state.Limit {
	example := "'3 in 10m', or off"
	s, ok := r.readText(f, subject, example)
	if !ok {
		return nil
	}
	if s == "off" {
		return &state.Limit{Window: time.Minute}
	}
	n, d, ok := parseRateLimit(s)
	if !ok || n < 0 || n > maxCount || d < time.Second || d > maxWindow {
		r.fail(f.val, "write "+example, "%s is '%s', but must be a count from 0 to %d within a period of 1s to %s", subject, clip(s), maxCount, display.Duration(maxWindow))
		return nil
	}
	return &state.Limit{Count: n, Window: d}
}

func (r *resourceReader) readMonitor(f field) {
	subject := "monitor of " + r.subject
	fields := []field{{name: "interval", key: f.key, val: f.val}} // A scalar value is shorthand for the interval.
	if _, isText := scalarText(f.val); !isText || isNull(f.val) {
		fields = r.knownFields(r.readMapping(f.val, "monitor", monitorExample), subject, keySet{known: monitorKeys.Names()})
	}
	readKeys(r.document, monitorKeys, "monitor %s", fields, r)
}

// readDeepMonitors reads a monitor's deep checks and returns them sorted by increasing depth.
func (r *clusterReader) readDeepMonitors(subject string, f field) []state.DeepMonitor {
	const (
		entry   = "{depth: 10, interval: 1m, timeout: 40s}"
		example = "[" + entry + "]"
	)
	var out []state.DeepMonitor
	for _, it := range r.readList(f.val, "depth of "+subject, example) {
		d, errsBefore := state.DeepMonitor{}, len(r.errs)+r.omittedErrs
		readMappingKeys(r.document, deepCheckKeys, it, "depth of "+subject, entry, "%s of a deep check in the "+subject, &d)
		if len(r.errs)+r.omittedErrs > errsBefore {
			return nil
		}
		if d.Depth == 0 {
			r.fail(it, "add a depth, such as 'depth: 10'", "a deep check in the %s has no depth", subject)
			return nil
		}
		out = append(out, d)
	}
	if len(out) > state.MaxDeepMonitors {
		r.fail(f.key, "", "%s has %d deep checks, but the maximum is %d", subject, len(out), state.MaxDeepMonitors)
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].Depth < out[j].Depth })
	return out
}
