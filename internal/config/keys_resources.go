package config

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources/kinds"
)

// This file defines the keys that the kinds of resources and checks have in common. Each kind defines its own.

var resourceSchema = entrySchema("resource", commonResourceKeys.Specs(), keysOfKinds(kinds.All)...).Named("resource")

type resourceReader struct {
	*clusterReader
	subject  string
	resource state.ResourceConfig
	declared declarations
}

var onFailSchema = schema.Enum(state.OnFailRestart, state.OnFailMove, state.OnFailStop, state.OnFailFence, state.OnFailIgnore)

var commonResourceKeys = clusterfile.Keys[resourceReader]{
	{
		Name: "monitor", Default: "Every 5s, except for `ocf`, `postgresql` and `follow`",
		Doc: "The [health check](../how-to/health-checks.md) schedule, as `{interval: 10s, timeout: 5s}` or as an interval " +
			"alone. The interval can be 200ms to 1h, and the timeout 100ms to 1h.",
		Value: custom(monitorKeys.Specs().Schema().OrText(schema.Duration).OrEmpty(), (*resourceReader).readMonitor),
	},
	{
		Name: "on_fail",
		Doc: "The [response to a failed health " +
			"check](../how-to/health-checks.md#change-the-interval-and-the-response-to-a-failure): `restart`, `move`, `stop`, `fence` " +
			"or `ignore`. A clone or `follow` cannot have this key.",
		Value: custom(onFailSchema.WithDefault(state.OnFailRestart), func(r *resourceReader, f field) { r.resource.OnFail = r.readOnFail(f) }),
	},
	{
		Name: "start_timeout", Default: "Depends on the type",
		Doc:   "The [time allowed](#timeouts) to start this resource, {range}. The group's timeout also applies.",
		Value: clusterfile.Duration(100*time.Millisecond, time.Hour, 0, func(r *resourceReader, v time.Duration) { r.resource.StartTimeout = v }),
	},
	{
		Name: "stop_timeout", Default: "Depends on the type",
		Doc:   "The time allowed to stop this resource, {range}. The group's timeout also applies.",
		Value: clusterfile.Duration(100*time.Millisecond, time.Hour, 0, func(r *resourceReader, v time.Duration) { r.resource.StopTimeout = v }),
	},
	{
		Name: "clone",
		Doc: "`true` runs the resource on [every node of the " +
			"group](../how-to/replicated-agents.md#run-a-service-on-every-node-clones).",
		Value: clusterfile.Deferred[resourceReader](schema.Bool.WithDefault(false)),
	},
	{
		Name: "may_run_twice",
		Doc: "In a group with a `proof` key, `true` accepts that the service runs, and may be reachable, on [two nodes at " +
			"once](#stateless-and-stateful-services).",
		Value: clusterfile.Bool(false, func(r *resourceReader, v bool) { r.declared.mayRunTwice = v }),
	},
	{
		Name: "data",
		Doc: "Admits a [stateful service](#stateless-and-stateful-services) to a group without storage. `disposable` accepts " +
			"that a failover loses its data. `external` states that every node has the same data by other means, such as the " +
			"service's own replication.",
		Value: clusterfile.OneOf([]string{dataDisposable, dataExternal}, "", func(r *resourceReader, v string) { r.declared.data = v }),
	},
}

var monitorKeys = clusterfile.Keys[resourceReader]{
	{
		Name: "interval", Default: "Depends on the type",
		Doc:   "The time between health checks, {range}.",
		Value: clusterfile.Duration(minMonitorInterval, time.Hour, 0, func(r *resourceReader, v time.Duration) { r.resource.Monitor = v }),
	},
	{
		Name:  "timeout",
		Doc:   "The time allowed for one health check, {range}.",
		Value: clusterfile.Duration(100*time.Millisecond, time.Hour, 0, func(r *resourceReader, v time.Duration) { r.resource.MonitorTimeout = v }),
	},
	{
		Name: "depth",
		Doc:  "The deep checks of an OCF agent.",
		Value: custom(schema.Entries(deepCheckKeys.Specs().Schema(), 0, state.MaxDeepMonitors),
			func(r *resourceReader, f field) { r.resource.Deep = r.readDeepMonitors("monitor of "+r.subject, f) }),
	},
}

var deepCheckKeys = clusterfile.Keys[state.DeepMonitor]{
	{
		Name: "depth", Default: clusterfile.Required,
		Doc:   "The depth, which the agent receives as `OCF_CHECK_LEVEL`, {range}.",
		Value: clusterfile.Int(1, state.MaxMonitorDepth, 0, func(r *state.DeepMonitor, v int) { r.Depth = v }),
	},
	{
		Name:  "interval",
		Doc:   "The time between deep checks, {range}.",
		Value: clusterfile.Duration(minMonitorInterval, time.Hour, time.Minute, func(r *state.DeepMonitor, v time.Duration) { r.Interval = v }),
	},
	{
		Name:  "timeout",
		Doc:   "The time allowed for one deep check, {range}.",
		Value: clusterfile.Duration(100*time.Millisecond, time.Hour, 0, func(r *state.DeepMonitor, v time.Duration) { r.Timeout = v }),
	},
}

// checkPolicyKeys relate a check to its group.
var checkPolicyKeys = clusterfile.Keys[checkPolicy]{
	{
		Name: "name", Default: "The host and path, the address, or the program",
		Doc:   "The name of the check. It is required if two checks of a group would otherwise have the same ID.",
		Value: clusterfile.Deferred[checkPolicy](schema.Name),
	},
	{
		Name: "on_fail", Default: "`restart` if there is a service to restart, and otherwise `move`",
		Doc: "The [response to a failure](../how-to/health-checks.md#change-the-interval-and-the-response-to-a-failure). With " +
			"`ignore`, a start does not wait for the check either.",
		Value: clusterfile.Deferred[checkPolicy](onFailSchema),
	},
	{
		Name: "service", Default: "All units, scripts and agents that the group starts, or else its primary",
		Doc: "The resource that `on_fail: restart` restarts, such as `nginx` or `systemd:nginx.service`. In an ordered group, " +
			"the resources after it are restarted too.",
		Value: clusterfile.Deferred[checkPolicy](schema.Text),
	},
	{
		Name: "start_timeout", Default: "The rest of the group's `start_timeout`",
		Doc:   "How long a start waits for the check to pass, {range}.",
		Value: clusterfile.Duration(100*time.Millisecond, time.Hour, 0, func(r *checkPolicy, v time.Duration) { r.startTimeout = v }),
	},
	{
		Name:  "precondition",
		Doc:   "`true` requires the check to pass before the group's resources start.",
		Value: clusterfile.Bool(false, func(r *checkPolicy, v bool) { r.isPrecondition = v }),
	},
	{
		Name: "clone",
		Doc: "`true` runs the check on every node of the group. It cannot be combined with `on_fail`, `service` or " +
			"`start_timeout`.",
		Value: clusterfile.Bool(false, func(r *checkPolicy, v bool) { r.isClone = v }),
	},
}

type checkPolicy struct {
	startTimeout            time.Duration
	isPrecondition, isClone bool
}

var clientCheckKeys = clusterfile.Keys[state.ClientCheck]{
	{
		Name:  "grace",
		Doc:   "How long after a start a node ignores failed probes, {range}. It ends with the node's first successful probe.",
		Value: clusterfile.Duration(0, state.MaxTimeout, defaultClientCheckGrace, func(r *state.ClientCheck, v time.Duration) { r.Grace = v }),
	},
}
