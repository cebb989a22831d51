package config

import (
	"slices"
)

// misplacedKeyAdvice maps keys of the cluster configuration to advice on where they belong. It also serves as
// the set of well-known keys.
var misplacedKeyAdvice = func() map[string]string {
	const check = "it belongs under 'monitor:' in a resource, as in 'monitor: {interval: 10s, timeout: 5s}'"
	m := map[string]string{"interval": check, "timeout": check, "depth": check}
	for _, h := range []struct {
		keys []string
		fix  string
	}{
		{[]string{"mail", "webhook", "program", "rcd", "severity"}, "it belongs to an entry of 'alerts:', so indent it like the other keys of that entry"},
		{fenceKeys.known, "it belongs to an entry in the 'fence:' list of a node, so indent it like the other keys of that entry"},
		{resourceKeys.known, "it belongs to an entry of 'resources:', so indent it like the other keys of that entry"},
		{groupKeys.known, "it belongs to a group, so indent it under the group's name"},
		{nodeKeys.known, "it belongs to a node, so indent it under the node's name"},
		{topKeys.known, "it belongs at the top level, so do not indent it"},
	} {
		for _, k := range h.keys {
			m[k] = h.fix
		}
	}
	return m
}()

// adviceForMisplacedKey returns the advice for a key that is valid elsewhere in this file or in the other
// configuration file. It returns "" for any other key.
func (d *document) adviceForMisplacedKey(key string) string {
	switch inNodeFile := slices.Contains(nodeFileKeys.known, key); {
	case d.isBootstrapFile:
		return adviceForMisplacedBootstrapKey(key)
	case d.isNodeFile && inNodeFile:
		return misplacedKeyAdvice["cluster"]
	case d.isNodeFile && slices.Contains(linkKeys.known, key):
		return "it belongs to an entry of 'links:'"
	case d.isNodeFile && misplacedKeyAdvice[key] != "":
		return "move it to the cluster configuration (picket config show)"
	case inNodeFile && misplacedKeyAdvice[key] == "":
		return "move it to " + DefaultConfigPath + " on each node"
	}
	return misplacedKeyAdvice[key]
}
