package config

import (
	"slices"

	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/resources/kinds"
)

// vocabulary holds the names of the keys of all files. The readers get it from their document, because the tables of
// keys refer to the readers, and Go does not allow the reverse as well.
type vocabulary struct {
	// places maps each key of the cluster configuration to advice on where it belongs.
	places map[string]string
	// byKind maps each kind of resource, check and fence device to the keys of its entries.
	byKind                                 map[string][]string
	monitor, link, nodeFile, bootstrapFile []string
}

var allKeys = func() vocabulary {
	v := vocabulary{
		places: map[string]string{}, byKind: map[string][]string{},
		monitor: monitorKeys.Names(), link: linkKeys.Names(), nodeFile: nodeFileKeys.Names(), bootstrapFile: bootstrapFileKeys.Names(),
	}
	for _, p := range []struct {
		keys   []string
		advice string
	}{
		{v.monitor, "it belongs under 'monitor:' in a resource, as in 'monitor: {interval: 10s, timeout: 5s}'"},
		{[]string{"mail", "webhook", "program", "rcd", "severity"}, "it belongs to an entry of 'alerts:', so indent it like the other keys of that entry"},
		{fenceKeys.known, "it belongs to an entry in the 'fence:' list of a node, so indent it like the other keys of that entry"},
		{resourceKeys.known, "it belongs to an entry of 'resources:', so indent it like the other keys of that entry"},
		{groupKeys.Names(), "it belongs to a group, so indent it under the group's name"},
		{nodeKeys.Names(), "it belongs to a node, so indent it under the node's name"},
		{topKeys.Names(), topLevelAdvice},
	} {
		for _, k := range p.keys {
			v.places[k] = p.advice
		}
	}
	for _, k := range kinds.All {
		v.byKind[k.Name] = slices.Concat(k.Keys.Names(), commonResourceKeys.Names())
	}
	for _, k := range kinds.Checks {
		v.byKind[k.Name] = slices.Concat(k.Keys.Names(), checkSyntaxOfEntries.common.Names())
	}
	for _, k := range devices.All {
		v.byKind[k.Name] = slices.Concat(k.Keys.Names(), commonFenceKeys.Names())
	}
	return v
}()

const topLevelAdvice = "it belongs at the top level, so do not indent it"

// adviceForMisplacedKey returns the advice for a key that is valid elsewhere in this file or in another
// configuration file. It returns "" for any other key.
func (d *document) adviceForMisplacedKey(key string) string {
	v := &d.vocabulary
	inNodeFile, inClusterFile := slices.Contains(v.nodeFile, key), v.places[key] != ""
	switch {
	case d.isBootstrapFile && slices.Contains(v.bootstrapFile, key):
		return topLevelAdvice
	case d.isBootstrapFile && inNodeFile:
		return "move it to " + DefaultConfigPath + ", which picket bootstrap creates"
	case d.isNodeFile && inNodeFile:
		return topLevelAdvice
	case d.isNodeFile && slices.Contains(v.link, key):
		return "it belongs to an entry of 'links:'"
	case d.isBootstrapFile && inClusterFile:
		return "move it to the cluster configuration, which 'configuration' names"
	case d.isNodeFile && inClusterFile:
		return "move it to the cluster configuration (picket config show)"
	case inNodeFile && !inClusterFile:
		return "move it to " + DefaultConfigPath + " on each node"
	}
	return v.places[key]
}
