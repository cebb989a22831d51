package config

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// ipmiExample returns an example fence list entry for node n, in which the user only has to fill in the BMC's
// address.
func ipmiExample(n ids.Node) string {
	return fmt.Sprintf("'- ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/%s.bmc'", n)
}

// deviceKindNames are the keys that select the kind of a fence device.
var deviceKindNames = func() (names []string) {
	for _, k := range devices.All {
		names = append(names, k.Name)
	}
	return names
}()

var commonFenceKeys = clusterfile.Keys[state.FenceDevice]{
	{
		Name: "level", Default: "The position in the list",
		Doc: "The fencing level, {range}. Set it on all of a node's devices or on none. picket tries the levels in order. All " +
			"devices of one level, such as the outlets of two power supplies, must be off.",
		Value: clusterfile.Int(1, MaxLevel, 0, func(r *state.FenceDevice, v int) { r.Level = v }),
	},
}

var fenceSchema = func() *schema.Schema {
	types := schema.Properties{"watchdog": clusterfile.Specs{{
		Name: "watchdog", Schema: watchdogKeys.Specs().Schema().OrEmpty(),
		Doc: "The node's watchdog, which resets the node if it loses its lease. node.yaml selects the device.",
	}}.Schema()}
	for _, k := range devices.All {
		types[k.Name] = slices.Concat(k.Keys, commonFenceKeys.Specs()).Schema()
	}
	return schema.TypedEntry("fence", types).Named("fence")
}()

// fenceKeys are the keys allowed in an entry of a fence list.
var fenceKeys = func() keySet {
	k := keySet{known: append(slices.Clone(deviceKindNames), "watchdog")}
	for _, x := range devices.All {
		for _, key := range x.Keys.Names() {
			if !slices.Contains(k.known, key) {
				k.known = append(k.known, key)
			}
		}
	}
	k.known = append(k.known, commonFenceKeys.Names()...)
	return k
}()

// readFenceList reads a node's "fence" list and returns its fence devices, sorted by level, and its watchdog.
// IDs and default levels follow the order of the devices in the file, so adding explicit levels or a watchdog
// later does not rename a device.
func (r *clusterReader) readFenceList(node ids.Node, f field) ([]state.FenceDevice, *state.WatchdogConfig) {
	subject := "fence of " + string(node)
	if s, ok := scalarText(f.val); ok && (strings.HasPrefix(s, "-") || strings.HasPrefix(s, "ipmitool")) {
		r.fail(f.val, "write '- ipmitool: ' before the options, on a line of its own", "%s must be a list", subject)
		return nil, nil
	}
	items := r.readList(f.val, subject, "one entry per fence device, such as "+ipmiExample(node))
	devices := 0
	for _, it := range items {
		if !slices.Contains(mappingKeys(it), "watchdog") {
			devices++
		}
	}
	if devices > MaxDevices || len(items) > 2*MaxDevices {
		r.fail(f.key, "", "%s lists %d fence devices, but the maximum is %d and one watchdog", subject, devices,
			MaxDevices)
		return nil, nil
	}
	var out []state.FenceDevice
	var watchdog *state.WatchdogConfig
	levels, nth := 0, 0
	for _, it := range r.rejectStrayEntries(items) {
		if s, ok := scalarText(it); ok && strings.HasPrefix(s, "-") {
			r.fail(it, "write 'ipmitool: ' before it", "a fence device of %s has no key", node)
			continue
		}
		if w, is := r.readWatchdogEntry(node, it); is {
			if watchdog != nil {
				r.fail(it, "remove one of them; a node uses only one watchdog, which node.yaml selects",
					"%s lists a watchdog twice", subject)
			}
			watchdog = w
			continue
		}
		nth++
		dev, hasLevel, ok := r.readFenceDevice(node, nth, it)
		if !ok {
			continue
		}
		if hasLevel {
			levels++
		} else {
			dev.Level = nth
		}
		r.nodeAt["fence/"+string(node)+"/"+dev.ID] = it
		out = append(out, dev)
	}
	if levels > 0 && levels < len(out) {
		r.fail(f.key, "give every fence device a level, or none of them",
			"%s sets a level for some fence devices but not for others", subject)
	}
	sort.SliceStable(out, func(i, j int) bool { return out[i].Level < out[j].Level })
	return out, watchdog
}

// readFenceDevice reads one device from the fence list of the named node. nth is its position among the entries
// that are not watchdogs, starting at 1. Inline passwords are added to r.secrets.
func (r *clusterReader) readFenceDevice(name ids.Node, nth int, n *yaml.Node) (dev state.FenceDevice, hasLevel, ok bool) {
	subject, errsBefore := "a fence device of "+string(name), len(r.errs)+r.omittedErrs
	kind, entryKeys, known := devices.All[0], mappingKeys(n), fenceKeys
	if i := slices.IndexFunc(devices.All, func(k device.Kind) bool { return slices.Contains(entryKeys, k.Name) }); i >= 0 {
		kind = devices.All[i]
		known.suggestable = r.vocabulary.byKind[kind.Name]
	}
	dev.ID = fmt.Sprintf("%s-%d", kind.ID, nth)
	var common []field
	e := r.newKindEntry(subject, n, r.readMapping(n, subject, ipmiExample(name)), kind.Keys.Names(), func(f field) {
		switch {
		case !r.checkKey(f, subject, known):
		case slices.Contains(commonFenceKeys.Names(), f.name):
			common = append(common, f)
		default:
			r.failKeyOfOtherKind(subject, f, kind.Name)
		}
	})
	inline := kind.Read(e, name, &dev)
	readKeys(r.document, commonFenceKeys, "", common, &dev)
	hasLevel = dev.Level != 0
	if len(r.errs)+r.omittedErrs > errsBefore {
		return dev, hasLevel, false
	}
	if dev.Kind() == "" {
		r.fail(n, "write "+ipmiExample(name), "%s does not specify its kind", subject)
		return dev, hasLevel, false
	}
	for _, x := range append([]device.InlineSecret{inline}, inline.More...) {
		if x.Password != "" {
			line, col := positionOf(toNode(x.At))
			r.secrets = append(r.secrets, Secret{
				Node:     name,
				Device:   dev.ID,
				Password: x.Password,
				Line:     line,
				Column:   col,
				inline:   x,
			})
		}
	}
	return dev, hasLevel, true
}
