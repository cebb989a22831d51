package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

func clusterJSONSchema() *jsonSchema {
	timing, heartbeat := timingJSONSchemas()
	return jsonMapping("The nodes, fence devices and resource groups of a picket cluster. Check it with 'picket config validate', "+
		"and apply it with 'picket apply'. See docs/reference/cluster-configuration.md.", jsonProperties{
		"cluster":   jsonName("The name of the cluster, as it was given when the cluster was created."),
		"timing":    timing,
		"heartbeat": heartbeat,
		"single_node": jsonEnum("'accepted' lets a group start before all of its nodes have joined the cluster. Use it only if you are "+
			"sure that the group is not running on a missing node.", "accepted"),
		"watchdog_evidence": jsonEnum("'any' accepts software and virtual watchdogs for fencing. Use it only for testing, because a paused "+
			"virtual machine can then cause split brain.", state.EvidenceAny),
		"quarantine": jsonRateLimit("A node that is fenced this often receives a group only if no other node can run it, until you run " +
			"'picket node clear'.").withDefault("3 in 1h"),
		"connectivity": connectivityJSONSchema(),
		"nodes":        nodesJSONSchema(),
		"groups": jsonMap("The resource groups, by name. The resources of a group run together on one node.",
			jsonName(""), groupJSONSchema(), MaxGroups).orEmpty(),
		"alerts": jsonEntries("The targets that are notified of problems.", alertJSONSchema(), 1, MaxAlerts),
	}, "cluster", "nodes")
}

func jsonRateLimit(description string) *jsonSchema {
	return jsonPattern(description+" Write COUNT in TIME, or off.", `^(off|\s*[-+]?[0-9]+\s+in\s+`+durationSyntax+`\s*)$`,
		"a count and a period, such as '3 in 10m', or off")
}

func nodesJSONSchema() *jsonSchema {
	node := jsonMapping("The settings of one node.", jsonProperties{
		"fence": jsonEntries("The fence devices that can power off this node, and optionally a watchdog. Without either, failover "+
			"from this node waits for manual confirmation.", fenceJSONSchema(), 0, MaxDevices+1),
		"max_groups": jsonInt("The number of groups that the node can run at a time. By default there is no limit.", 1, MaxGroups),
	}).orEmpty()
	byName := jsonMap("", jsonName(""), node, MaxNodes)
	byName.MinProperties = 1
	return &jsonSchema{
		Description: "The nodes that can run resource groups: a mapping from each name to its settings, or a list of names.",
		Type:        jsonTypes{"object", "array", "string", "boolean"},
		If:          jsonType("object"), Then: byName, Else: jsonNames("", 1, MaxNodes),
	}
}

func groupJSONSchema() *jsonSchema {
	constraint := func(description string) *jsonSchema { return jsonNames(description, 0, MaxGroups) }
	timeout := func(verb string, base time.Duration) *jsonSchema {
		return jsonDuration(fmt.Sprintf("The time allowed for %s all of the resources. The default is %s plus the resources' own timeouts.",
			verb, display.Duration(base)), time.Second, time.Hour)
	}
	return jsonMapping("One resource group.", jsonProperties{
		"nodes":         jsonNames("The nodes that can run the group, in order of preference.", 1, MaxNodes),
		"resources":     jsonEntries("The resources, which start in the listed order and stop in reverse order.", resourceJSONSchema(), 1, MaxResources),
		"checks":        jsonEntries("The HTTP, TCP and command checks that test the group's service.", checkJSONSchema(), 0, MaxChecks),
		"client_check":  clientCheckJSONSchema(),
		"replica_of":    replicaOfJSONSchema(),
		"async_nodes":   jsonNames("Further nodes with a PostgreSQL replica, for which commits never wait and which never run the group.", 0, MaxNodes),
		"replay_delay":  jsonMap("The replay delays of asynchronous nodes.", jsonName(""), jsonDuration("The delay.", time.Second, state.MaxReplayDelay), MaxNodes).orEmpty(),
		"start":         jsonBool("false keeps the group stopped, together with the groups that depend on it.", true),
		"failback":      jsonBool("true moves the group back to a more preferred node automatically.", false),
		"parallel":      jsonBool("true starts and stops the resources concurrently.", false),
		"start_timeout": timeout("starting", DefaultStartTimeout),
		"stop_timeout":  timeout("stopping", DefaultStopTimeout),
		"connection_drain": jsonDuration("How long the health endpoint answers 503 before a planned stop or restart begins. The default is 0s.",
			0, state.MaxConnectionDrain),
		"restarts": jsonRateLimit("How often a failed resource is restarted on the same node before the group moves.").withDefault("3 in 10m"),
		"on_stop_fail": jsonEnum("The response to a failed stop. 'fence' fences the node, and 'block' keeps the group there until the stop "+
			"succeeds. By default, the node is fenced if the group can then fail over.", state.OnStopFailFence, state.OnStopFailBlock),
		"on_quorum_loss": jsonEnum("The response to a loss of quorum. 'keep' leaves the group running, and requires that it fails over "+
			"only after its node is confirmed off.", quorumLossStop, quorumLossKeep).withDefault(quorumLossStop),
		"deadline_covers": jsonEnum("The key is not needed: in a group with a 'proof' key, the kernel of a failed node always cuts the "+
			"services off from the network.", coversServices).withDefault(coversServices),
		"connectivity": jsonEnum("'ignore' prevents ping results and missing heartbeats on the client network from moving the group.",
			state.ConnectivityIgnore),
		"proof": jsonEnum("'expiry' allows failover without a fence device, after the group's virtual IPs and disk reservations have expired. "+
			"'replication' allows it for PostgreSQL and DRBD, after a synchronous standby has also detached from the old primary.",
			proofExpiry, proofReplication),
		"with":   constraint("Colocation: this group runs on the same node as the named groups."),
		"apart":  constraint("Anti-colocation: this group never runs on the same node as the named groups, which have priority."),
		"after":  constraint("Ordering: this group starts after the named groups are running, and stops before they do."),
		"beside": constraint("This group runs only on a node where the clones of the named groups are healthy."),

		"prefer_apart": constraint("This group avoids and leaves the nodes of the named groups whenever another node is suitable."),
		"recover_with": constraint("When this group has failed or must leave its node, it prefers the node of the one named group."),
	}, "nodes", "resources")
}

func connectivityJSONSchema() *jsonSchema {
	addresses := func() *jsonSchema { return jsonWords(addressSyntax, "an IP address, such as 192.168.60.1") }
	target := jsonMapping("", jsonProperties{
		"name": jsonName("The name under which the status shows these addresses."),
		"any":  jsonList("The addresses, of which at least one must reply.", addresses(), 1, state.MaxPingAddrs).orText(addresses()),
	}, "name", "any").orText(addresses()).named("ping-target")
	return jsonMapping("The hosts that each node pings. A group moves to a node that reaches more of them.", jsonProperties{
		"ping": jsonEntries("The hosts, each an IP address or a mapping with 'name' and 'any'.", target, 1, state.MaxPingTargets).
			orText(addresses()),
		"interface": jsonInterface("The interface from which to send the pings. By default, the routing table determines it."),
		"interval": jsonDuration("The time between pings to one address.", state.MinPingInterval, state.MaxPingInterval).
			withDefault(DefaultPingInterval),
		"timeout": jsonDuration("The time after its last reply at which a host is unreachable. It must be at least twice the interval.",
			2*state.MinPingInterval, state.MaxPingTimeout).withDefault(DefaultPingTimeout),
		"damping": jsonDuration("How long a difference between nodes must persist before a group moves.", 0, state.MaxDamping).
			withDefault(state.DefaultDamping),
	}, "ping")
}

// timingDescriptions describes the keys that timingKeys returns.
var timingDescriptions = map[string]string{
	"interval":        "The time between heartbeats.",
	"warn":            "The time without a heartbeat after which a link is reported as late.",
	"dead":            "The time without a heartbeat after which a link is declared dead.",
	"initial_dead":    "The time to wait after startup for a node that has not sent any heartbeat.",
	"restart_grace":   "The time to wait for a daemon to restart while its machine still responds.",
	"lease":           "How long a node can run its groups without renewing its lease.",
	"renew":           "The time between lease renewals.",
	"retry":           "The time after which an unanswered renewal is sent again.",
	"grant_latency":   "The time allowed for the response to a renewal.",
	"stop_budget":     "The final part of the lease, which is reserved for stopping resources.",
	"drain":           "How long a fenced node's outstanding writes can still reach shared storage.",
	"disk_stall":      "How long the leader's disk can hang before the leader gives up leadership.",
	"raft_heartbeat":  "A follower that has no leader starts an election after 1 to 3 times this value.",
	"raft_election":   "A candidate retries after 1 to 2 times this value.",
	"raft_lease":      "The time after which a leader without quorum steps down.",
	"watchdog":        "The timeout of every node's watchdog, in whole seconds.",
	"watchdog_margin": "How much later than its timeout a watchdog can fire.",

	"address_deadline": "How long after the last lease renewal the kernel stops answering for a virtual IP that expires, or off.",
}

// timingJSONSchemas returns the schemas of the sections "timing" and "heartbeat".
func timingJSONSchemas() (timing, heartbeat *jsonSchema) {
	byProfile := map[string][]string{}
	for _, name := range state.Profiles {
		p, _ := state.Profile(name)
		p.AddressDeadline = p.EffectiveAddressDeadline()
		t, h := timingKeys(&p)
		for _, section := range []map[string]*time.Duration{t, h} {
			for key, d := range section {
				byProfile[key] = append(byProfile[key], fmt.Sprintf("%s (%s)", display.Duration(*d), name))
			}
		}
	}
	properties := func(section map[string]*time.Duration) jsonProperties {
		keys := jsonProperties{}
		for key := range section {
			lo, hi := time.Millisecond, time.Hour
			switch key {
			case "drain":
				lo = 0
			case "watchdog":
				lo, hi = time.Second, state.MaxWatchdogTimeout
			}
			keys[key] = jsonDuration(timingDescriptions[key]+" The profiles set "+strings.Join(byProfile[key], ", ")+".", lo, hi)
		}
		return keys
	}
	t, h := timingKeys(&state.Timing{})
	values := jsonMapping("", properties(t))
	deadline := values.Properties["address_deadline"]
	values.Properties["address_deadline"] = &jsonSchema{Description: deadline.Description, AnyOf: []*jsonSchema{deadline, {Enum: []any{"off", false}}}}
	values.Properties["profile"] = jsonEnumOrBlank("The profile that supplies the values that are not given.", state.Profiles...).withDefault("default")
	timing = &jsonSchema{
		Description: "A timing profile, or a mapping of individual values. Faster profiles fail over sooner, but tolerate shorter pauses.",
		Default:     "default",
		AnyOf:       []*jsonSchema{jsonEnumOrBlank("", state.Profiles...), values},
	}
	return timing, jsonMapping("Heartbeat settings that override those of the timing profile.", properties(h)).orEmpty()
}
