package config

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

// machineReader reads node.yaml, or the bootstrap configuration, which shares many of its keys.
type machineReader struct {
	*document
	Node
	bootstrap    Bootstrap
	checkWitness func(address string) error
}

var defaultNode = Node{
	Role: RoleMember, Group: DefaultGroup, Operators: DefaultOperators, LogLevel: "info", Realtime: RealtimeAuto, Watchdog: WatchdogAuto,
}

var nodeFileKeys = clusterfile.Keys[machineReader]{
	{
		Name: "cluster", Default: clusterfile.Required,
		Doc:   "The name of the cluster. Never change it.",
		Value: clusterNameValue,
	},
	{
		Name: "cluster_id", Default: clusterfile.Required,
		Doc: "The ID of the cluster. Never change it.",
		Value: checkedText(schema.Pattern(`^[0-9a-f-]{8,64}$`, "8 to 64 lowercase hexadecimal digits").OrSpelled(schema.Type("number")),
			"the cluster ID that the other nodes have", checkClusterID, func(r *machineReader, v string) { r.ClusterID = v }),
	},
	{
		Name: "name", Default: clusterfile.Required,
		Doc:   "The name of this node, which must match its certificate. Never change it.",
		Value: nodeNameValue,
	},
	{
		Name: "role",
		Doc: "`member` for a node that can run resource groups, `witness` for a node that only votes, or " +
			"[`replica`](../how-to/postgresql-second-site.md) for one that does neither.",
		Value: roleValue,
	},
	{
		Name: "links", Default: clusterfile.Required,
		Doc: "A list of 1 to 8 heartbeat links, one per network interface, such as `{interface: eth0, address: 192.168.60.11}`. " +
			"An address can be IPv4, global IPv6 or unique local IPv6.",
		Value: linksValue,
	},
	{
		Name: "peers",
		Doc: "An IP address, or a list of up to 64, at which this node searches for other nodes that it cannot reach. Omit the " +
			"port and the prefix length. It is needed only to [recover after all addresses have " +
			"changed](../how-to/nodes.md#recover-after-addresses-changed-while-the-cluster-was-down), and an outdated entry is " +
			"harmless.",
		Value: custom(schema.List(schema.Address, 0, maxPeers).OrText(schema.Address), func(r *machineReader, f field) { r.Peers = r.readPeers(f) }),
	},
	{
		Name:  "port",
		Doc:   "The UDP and TCP port for cluster traffic. It must be the same on all nodes.",
		Value: portValue,
	},
	{
		Name:  "group",
		Doc:   "The Unix group whose members have [read access](../security.md#access-control).",
		Value: unixGroup("group", DefaultGroup, func(r *machineReader, v string) { r.Group = v }),
	},
	{
		Name:  "operators",
		Doc:   "The Unix group whose members can also operate resource groups and nodes.",
		Value: unixGroup("operators", DefaultOperators, func(r *machineReader, v string) { r.Operators = v }),
	},
	{
		Name:  "log_level",
		Doc:   "`debug`, `info`, `warn` or `error`.",
		Value: word("log_level", logLevels, defaultNode.LogLevel, func(r *machineReader, v string) { r.LogLevel = v }),
	},
	{
		Name:  "realtime",
		Doc:   "`auto` requests [realtime scheduling](../timing.md#realtime-scheduling), and `off` does not.",
		Value: word("realtime setting", []string{RealtimeAuto, RealtimeOff}, RealtimeAuto, func(r *machineReader, v string) { r.Realtime = v }),
	},
	{
		Name: "watchdog",
		Doc: "A device such as `/dev/watchdog0`; `auto`, which selects the most suitable device; or `off`, which disables the " +
			"watchdog. **With `off`, the node runs no groups while the cluster configuration lists a watchdog for it.**",
		Value: watchdogValue,
	},
	{
		Name: "metrics", Default: "Disabled",
		Doc:   "The `ADDRESS:PORT` on which to serve [Prometheus metrics](metrics.md).",
		Value: custom(schema.Pattern(`^`+schema.AddressSyntax+`:[0-9]+$`, "an IP address and a port"), (*machineReader).readMetricsAddress),
	},
	{
		Name: "web", Default: "Disabled",
		Doc:   "The `ADDRESS` or `ADDRESS:PORT` on which to serve the [web UI](../how-to/web-ui.md). The default port is 6942.",
		Value: custom(listenAddressSchema, func(r *machineReader, f field) { r.Web = r.readListenAddress(f, DefaultWebPort) }),
	},
	{
		Name: "health", Default: "Disabled",
		Doc: "The `ADDRESS` or `ADDRESS:PORT` on which to answer the health checks of [load " +
			"balancers](../how-to/load-balancer.md). The default port is 6943.",
		Value: healthValue,
	},
}

// bootstrapFileKeys are documented in docs/how-to, so their links are relative to that directory.
var bootstrapFileKeys = clusterfile.Keys[machineReader]{
	{
		Name: "cluster", Default: clusterfile.Required,
		Doc:   "The cluster's name, as in the cluster configuration.",
		Value: clusterNameValue,
	},
	{
		Name: "seeds", Default: clusterfile.Required,
		Doc:   "One IP address of each founding machine, in any order, up to 16. Host names are not resolved.",
		Value: custom(schema.List(schema.Address, 1, MaxSeeds), func(r *machineReader, f field) { r.bootstrap.Seeds = r.readSeeds(f) }),
	},
	{
		Name: "secret_file", Default: clusterfile.Required,
		Doc:   "The absolute path of the secret. picket refuses a file that every user can access.",
		Value: custom(schema.Path, func(r *machineReader, f field) { r.bootstrap.SecretFile = r.readBootstrapPath(f) }),
	},
	{
		Name:  "configuration",
		Doc:   "The absolute path of the first cluster configuration.",
		Value: custom(schema.Path, func(r *machineReader, f field) { r.bootstrap.Configuration = r.readBootstrapPath(f) }),
	},
	{
		Name: "name", Default: "The host name",
		Doc:   "This node's name.",
		Value: nodeNameValue,
	},
	{
		Name:  "role",
		Doc:   "`member`, `witness` or `replica`.",
		Value: roleValue,
	},
	{
		Name: "links", Default: "The interface with the seed address, or else those that lead to the seeds",
		Doc: "This node's links, as in the [node configuration](../reference/node-configuration.md). On a seed, one of them must " +
			"have the seed address.",
		Value: linksValue,
	},
	{
		Name:  "port",
		Doc:   "The port of all nodes.",
		Value: portValue,
	},
	{
		Name:  "watchdog",
		Doc:   "A watchdog device, `auto` or `off`.",
		Value: watchdogValue,
	},
	{
		Name: "health", Default: "Disabled",
		Doc:   "The address of the [health endpoint](load-balancer.md). With `0.0.0.0`, all machines can share one file.",
		Value: healthValue,
	},
	{
		Name:  "witness",
		Doc:   "The [witness store](witness.md) of a two-node cluster, as for `picket init --witness`.",
		Value: custom(schema.Text, (*machineReader).readWitness),
	},
}

// The values that both files have.
var (
	clusterNameValue = checkedText(schema.Name, "the cluster's name, such as prod",
		func(s string) error { return ids.CheckName("the cluster's name", s) }, func(r *machineReader, v string) { r.Cluster = v })
	nodeNameValue = checkedText(schema.Name, "this node's name, such as node1",
		func(s string) error { return ids.CheckName("the node's name", s) }, func(r *machineReader, v string) { r.Name = v })
	watchdogValue = checkedText(watchdogSettingSchema, "auto, off or a device such as /dev/watchdog0",
		CheckWatchdogSetting, func(r *machineReader, v string) { r.Watchdog = v })
	roleValue   = word("role", []string{RoleMember, RoleWitness, RoleReplica}, RoleMember, func(r *machineReader, v string) { r.Role = v })
	linksValue  = custom(schema.Entries(linkKeys.Specs().Schema(), 1, MaxLinks), func(r *machineReader, f field) { r.Links = r.readLinks(f) })
	portValue   = clusterfile.Int(1, 65535, DefaultPort, func(r *machineReader, v int) { r.Port = v })
	healthValue = custom(listenAddressSchema, func(r *machineReader, f field) { r.Health = r.readListenAddress(f, DefaultHealthPort) })
)

var (
	listenAddressSchema   = schema.Pattern(`^\[*`+schema.AddressSyntax+`\]*(:[0-9]+)?$`, "an IP address with an optional port, such as 192.168.60.11")
	watchdogSettingSchema = &schema.Schema{Default: WatchdogAuto, AnyOf: []*schema.Schema{
		schema.Pattern(`^(auto|off)$|`+watchdogPathPattern.String(), "auto, off or a device such as /dev/watchdog0"),
		schema.Enum(WatchdogAuto, WatchdogOff),
	}}
)

type linkReader struct {
	*document
	Link
}

var linkKeys = clusterfile.Keys[linkReader]{
	{
		Name: "interface", Default: clusterfile.Required,
		Doc:   "The network interface.",
		Value: custom(schema.Interface, func(r *linkReader, f field) { r.Interface = r.readInterfaceName(f) }),
	},
	{
		Name: "address", Default: clusterfile.Required,
		Doc:   "This node's address on that interface. Quote an IPv6 address.",
		Value: custom(schema.Address, (*linkReader).readAddress),
	},
}

// checkedText is a line of text that check accepts.
func checkedText(s *schema.Schema, example string, check func(string) error, set func(*machineReader, string)) clusterfile.Value[machineReader] {
	return custom(s, func(r *machineReader, f field) {
		if text, ok := r.readText(f, f.name, example); ok {
			set(r, text)
			if err := check(text); err != nil {
				r.fail(f.val, "", "%s", err)
			}
		}
	})
}

// word is one of the given words. noun names it in the error.
func word(noun string, words []string, def string, set func(*machineReader, string)) clusterfile.Value[machineReader] {
	return checkedText(schema.Enum(words...).WithDefault(def), display.Or(words), func(s string) error {
		if !slices.Contains(words, s) {
			return fmt.Errorf("invalid %s '%s': use %s", noun, clip(s), display.Or(words))
		}
		return nil
	}, set)
}

func unixGroup(key, def string, set func(*machineReader, string)) clusterfile.Value[machineReader] {
	syntax := schema.Pattern(unixGroupPattern.String(), "the name of a Unix group").OrSpelled(schema.Type("boolean"))
	return checkedText(syntax.WithDefault(def), "a Unix group, such as "+def, func(s string) error {
		if !unixGroupPattern.MatchString(s) {
			return fmt.Errorf("%s '%s' is not a valid Unix group name", key, clip(s))
		}
		return nil
	}, set)
}
