package config

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// This file defines the keys of the cluster configuration down to those of a group. See "Keys" in DESIGN.md.

// topKeys are read in this order, because groups refer to nodes, and alerts to groups.
var topKeys = clusterfile.Keys[clusterReader]{
	{
		Name: "cluster", Default: clusterfile.Required,
		Doc: "The name that was passed to `picket init --cluster`.",
		Value: custom(schema.Name, func(r *clusterReader, f field) {
			r.cfg.Cluster = r.readName(f, "the cluster's name", "a name such as prod")
		}),
	},
	{
		Name: "nodes", Default: clusterfile.Required,
		Doc:   "A mapping of 1 to 16 [nodes](#nodes).",
		Value: custom(nodesSchema, (*clusterReader).readNodes),
	},
	{
		Name: "groups",
		Doc: "A mapping of up to 256 [resource groups](#resource-groups). To [remove every " +
			"group](../how-to/change-configuration.md#remove-a-group), write `groups: {}`.",
		Value: custom(schema.Map(schema.Name, groupKeys.Specs().Schema(), MaxGroups).OrEmpty(), (*clusterReader).readGroups),
	},
	{
		Name: "timing",
		Doc: "A [timing profile](../timing.md) (`fastest`, `fast`, `default` or `cautious`), or a mapping of [individual " +
			"values](#timing-and-heartbeat).",
		Value: clusterfile.Deferred[clusterReader](timingSchema.WithDefault("default")),
	},
	{
		Name: "heartbeat", Default: "From the profile",
		Doc:   "A mapping of [heartbeat settings](#timing-and-heartbeat).",
		Value: clusterfile.Deferred[clusterReader](heartbeatKeys.specs().Schema().OrEmpty()),
	},
	{
		Name:  "connectivity",
		Doc:   "The hosts that each node pings to [test its client network](#connectivity).",
		Value: custom(connectivityKeys.Specs().Schema(), (*clusterReader).readConnectivity),
	},
	{
		Name:  "alerts",
		Doc:   "A list of up to 16 [alert targets](alerts.md).",
		Value: custom(schema.Entries(alertSchema, 1, MaxAlerts), (*clusterReader).readAlerts),
	},
	{
		Name:  "quarantine",
		Doc:   "`N in TIME`, or `off`. See [Quarantine](#quarantine).",
		Value: custom(rateLimitSchema.WithDefault("3 in 1h"), func(r *clusterReader, f field) { r.cfg.Quarantine = r.readQuarantine(f) }),
	},
	{
		Name: "single_node",
		Doc: "Normally, a group does not start until every node that it lists has joined the cluster. `single_node: accepted` " +
			"lifts this rule, and despite its name it applies to clusters of any size. It does not affect quorum or fencing. Use it " +
			"only if you are sure that the group is not running on a missing node, for example as part of another cluster.",
		Value: custom(schema.Enum("accepted"), func(r *clusterReader, f field) { r.cfg.SingleNode = r.readOnlyValue(f, "single_node", "accepted", "") }),
	},
	{
		Name: "watchdog_evidence", Default: "Hardware watchdogs only",
		Doc: "`any` accepts software watchdogs and the watchdogs of virtual machines for fencing. Use it only in test " +
			"environments, because **a paused virtual machine can then cause split brain**.",
		Value: custom(schema.Enum(state.EvidenceAny), func(r *clusterReader, f field) {
			r.readOnlyValue(f, "watchdog_evidence", state.EvidenceAny, " to trust only hardware watchdogs on physical machines")
			r.cfg.WatchdogEvidence = state.EvidenceAny
		}),
	},
}

var rateLimitSchema = schema.Pattern(`^(off|\s*[-+]?[0-9]+\s+in\s+`+schema.DurationSyntax+`\s*)$`,
	"a count and a period, such as '3 in 10m', or off")

// nodesSchema allows a mapping from names to settings, or only names.
var nodesSchema = &schema.Schema{
	Type: schema.Types{"object", "array", "string", "boolean"},
	If:   schema.Type("object"),
	Then: schema.Map(schema.Name, nodeKeys.Specs().Schema().OrEmpty(), MaxNodes).NotEmpty(),
	Else: schema.Names(1, MaxNodes),
}

type nodeReader struct {
	*clusterReader
	node state.NodeConfig
}

var nodeKeys = clusterfile.Keys[nodeReader]{
	{
		Name: "fence",
		Doc: "A list of up to 8 [fence devices](fence-devices.md), and optionally a [watchdog](fence-devices.md#watchdog). " +
			"Without either, the failover of the node's groups is blocked until the node has rebooted or you confirm that it is off, " +
			"unless they have a `proof` setting or consist only of clones.",
		Value: custom(schema.Entries(fenceSchema, 0, MaxDevices+1),
			func(r *nodeReader, f field) { r.node.Fence, r.node.Watchdog = r.readFenceList(r.node.Name, f) }),
	},
	{
		Name: "max_groups", Default: "Unlimited",
		Doc:   "The number of groups that the node can run at a time, {range}.",
		Value: clusterfile.Int(1, MaxGroups, 0, func(r *nodeReader, v int) { r.node.MaxGroups = v }),
	},
}

type groupReader struct {
	*clusterReader
	group   state.GroupConfig
	subject string
}

var groupKeys = slices.Concat(groupSettingKeys, constraintKeys)

var groupSettingKeys = clusterfile.Keys[groupReader]{
	{
		Name: "nodes", Default: clusterfile.Required,
		Doc:   "The nodes that can run the group, in order of preference. A single name is also accepted.",
		Value: custom(schema.Names(1, MaxNodes), func(r *groupReader, f field) { r.group.Nodes = r.readGroupNodes(r.group.Name, f) }),
	},
	{
		Name: "resources", Default: clusterfile.Required,
		Doc: "A list of 1 to 64 [resources](resources.md), which start in the listed order and stop in reverse order. A cluster " +
			"can have up to 1024 resources in total.",
		Value: custom(schema.Entries(resourceSchema, 1, MaxResources),
			func(r *groupReader, f field) { r.group.Resources = r.readResources(r.subject, f) }),
	},
	{
		Name:  "checks",
		Doc:   "A list of up to 32 [HTTP, TCP and command checks](checks.md).",
		Value: clusterfile.Deferred[groupReader](schema.Entries(checkSyntaxOfEntries.schema("check").Named("check"), 0, MaxChecks)),
	},
	{
		Name:  "start",
		Doc:   "`false` [keeps the group stopped](#keeping-a-group-stopped).",
		Value: clusterfile.Bool(true, func(r *groupReader, v bool) { r.group.Stopped = !v }),
	},
	{
		Name: "failback",
		Doc: "`true` moves the group back to a more preferred node automatically, after [a " +
			"wait](../concepts/failover.md#when-a-group-fails-back) that depends on why the group left.",
		Value: clusterfile.Bool(false, func(r *groupReader, v bool) { r.group.Failback = v }),
	},
	{
		Name:  "parallel",
		Doc:   "`true` starts and stops the resources concurrently.",
		Value: clusterfile.Bool(false, func(r *groupReader, v bool) { r.group.Parallel = v }),
	},
	{
		Name: "start_timeout", Default: "[Derived](resources.md#timeouts), and at least 20s",
		Doc:   "The time allowed for starting all of the resources, {range}.",
		Value: clusterfile.Duration(time.Second, time.Hour, 0, func(r *groupReader, v time.Duration) { r.group.StartTimeout = v }),
	},
	{
		Name: "stop_timeout", Default: "Derived, and at least 10s",
		Doc:   "The time allowed for stopping all of the resources, {range}. After that, the stop has [failed](#stop-failures).",
		Value: clusterfile.Duration(time.Second, time.Hour, 0, func(r *groupReader, v time.Duration) { r.group.StopTimeout = v }),
	},
	{
		Name: "connection_drain", Default: "`0s`",
		Doc: "How long the [health endpoint](../how-to/load-balancer.md#drain-connections-before-a-switchover) answers 503 " +
			"before a planned stop or restart begins, {range}.",
		Value: clusterfile.Duration(0, state.MaxConnectionDrain, 0, func(r *groupReader, v time.Duration) { r.group.ConnectionDrain = v }),
	},
	{
		Name: "restarts",
		Doc:  "`N in TIME`, or `off` for no restarts. See [Restart limit](#restart-limit).",
		Value: custom(rateLimitSchema.WithDefault("3 in 10m"), func(r *groupReader, f field) {
			r.group.Restarts = r.readRateLimit("restarts of "+r.subject, f, state.MaxRestarts, state.MaxRestartWindow)
		}),
	},
	{
		Name: "on_quorum_loss",
		Doc: "`stop` or `keep`. See [Keep a group running without " +
			"quorum](../concepts/quorum.md#keep-a-group-running-without-quorum).",
		Value: clusterfile.OneOf([]string{"stop", "keep"}, "stop", func(r *groupReader, v string) { r.group.KeepWithoutQuorum = v == "keep" }),
	},
	{
		Name: "on_stop_fail", Default: "Fence if the group can then fail over",
		Doc: "`fence` or `block`. See [Stop failures](#stop-failures).",
		Value: custom(schema.Enum(state.OnStopFailFence, state.OnStopFailBlock),
			func(r *groupReader, f field) { r.group.OnStopFail = r.readOnStopFail(r.subject, f) }),
	},
	{
		Name: "connectivity",
		Doc: "`ignore` prevents ping results and missing heartbeats on the client network from moving the group. A loss of " +
			"carrier still moves it.",
		Value: custom(schema.Enum(state.ConnectivityIgnore), func(r *groupReader, f field) {
			r.readOnlyValue(f, "connectivity of "+r.subject, state.ConnectivityIgnore, " to let the ping targets affect placement")
			r.group.Connectivity = state.ConnectivityIgnore
		}),
	},
	{
		Name:  "client_check",
		Doc:   "A [probe of the service address](#client-check) that the other nodes make.",
		Value: custom(clientCheckSyntax.schema("client-check"), func(r *groupReader, f field) { r.group.ClientCheck = r.readClientCheck(r.subject, f) }),
	},
	{
		Name: "async_nodes",
		Doc: "Further nodes with an [asynchronous PostgreSQL replica](../how-to/postgresql-second-site.md). They never run the " +
			"group.",
		Value: clusterfile.Deferred[groupReader](schema.Names(0, MaxNodes)),
	},
	{
		Name:  "replay_delay",
		Doc:   "The replay delays of asynchronous nodes, such as `{node4: 1h}`. The maximum is `168h`.",
		Value: clusterfile.Deferred[groupReader](schema.Map(schema.Name, schema.Duration, MaxNodes).OrEmpty()),
	},
	{
		Name: "replica_of",
		Doc:  "Makes the group a [read group](#read-groups), which runs on a healthy replica of another group.",
		Value: custom(replicaOfKeys.Specs().Schema().OrText(schema.Name),
			func(r *groupReader, f field) { r.group.ReplicaOf = r.readReplicaOf(string(r.group.Name), f) }),
	},
	{
		Name: "proof", Default: "Failover requires fencing",
		Doc: "What picket accepts as proof that a failed node no longer serves the group. `expiry` allows [failover without a " +
			"fence device](../concepts/fencing.md#address-expiry-failover-without-a-fence-device). `replication` [extends that to " +
			"PostgreSQL](../how-to/postgresql-without-fencing.md) and [to DRBD " +
			"8.4](../how-to/drbd.md#fail-over-without-a-fence-device). See the [valid " +
			"resources](combinations.md#resource-types-and-proofs).",
		Value: custom(schema.Enum(proofExpiry, proofReplication), func(r *groupReader, f field) { r.readProof(r.subject, r.group.Name, f) }),
	},
}

var constraintSchema = schema.Names(0, MaxGroups)

var constraintKeys = clusterfile.Keys[groupReader]{
	{
		Name: "with",
		Doc: "Colocation. This group runs on the same node as the named groups. They determine the node, and moving one of them " +
			"also moves this group. Colocation does not imply an order, so add `after` if you need one.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.With = r.readConstraint(r.group.Name, f) }),
	},
	{
		Name:  "apart",
		Doc:   "Anti-colocation. This group never runs on the same node as the named groups, which have priority.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.Apart = r.readConstraint(r.group.Name, f) }),
	},
	{
		Name:  "after",
		Doc:   "Ordering. This group starts only after the named groups are running, on any node, and it stops before they do.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.After = r.readConstraint(r.group.Name, f) }),
	},
	{
		Name: "beside",
		Doc: "Colocation with clones. This group runs only on a node where the " +
			"[clones](../how-to/replicated-agents.md#run-a-service-on-every-node-clones) of the named groups are healthy. Those " +
			"groups must list all of this group's nodes.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.Beside = r.readConstraint(r.group.Name, f) }),
	},
	{
		Name: "prefer_apart",
		Doc: "[Preference](../how-to/constraints.md#separate-groups-when-possible). This group avoids and leaves the nodes of " +
			"the named groups whenever another node is suitable.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.PreferApart = r.readConstraint(r.group.Name, f) }),
	},
	{
		Name: "recover_with",
		Doc: "[Preference](../how-to/constraints.md#recover-beside-another-group). When this group has failed or must leave its " +
			"node, it prefers the node on which the named group is running.",
		Value: custom(constraintSchema, func(r *groupReader, f field) { r.group.RecoverWith = r.readRecoverWith(r.group.Name, f) }),
	},
}
