package config

import "fmt"

func nodeJSONSchema() *jsonSchema {
	unixGroup := func(description, def string) *jsonSchema {
		return jsonPattern(description, unixGroupPattern.String(), "the name of a Unix group").orSpelled(jsonType("boolean")).withDefault(def)
	}
	return jsonMapping("The local settings of one picket node, normally in "+DefaultConfigPath+". Run 'picket reload' after a change. "+
		"See docs/reference/node-configuration.md.", mergeKeys(machineJSONProperties(), jsonProperties{
		"cluster": jsonName("The name of the cluster. Never change it."),
		"cluster_id": jsonPattern("The ID of the cluster. Never change it.", `^[0-9a-f-]{8,64}$`, "8 to 64 lowercase hexadecimal digits").
			orSpelled(jsonType("number")),
		"name":      jsonName("The name of this node, which must match its certificate. Never change it."),
		"group":     unixGroup("The Unix group whose members have read access.", DefaultGroup),
		"operators": unixGroup("The Unix group whose members can also operate resource groups and nodes.", DefaultOperators),
		"log_level": jsonEnum("The least severe messages to log.", logLevels...).withDefault("info"),
		"realtime":  jsonEnum("'auto' requests realtime scheduling and locked memory.", RealtimeAuto, RealtimeOff).withDefault(RealtimeAuto),
		"metrics": jsonPattern("The ADDRESS:PORT on which to serve Prometheus metrics. They are disabled by default.", `^`+addressSyntax+`:[0-9]+$`,
			fmt.Sprintf("an IP address and a port, such as 127.0.0.1:%d", DefaultMetricsPort)),
		"web": jsonListenAddress("the web UI", DefaultWebPort),
		"peers": jsonList("Additional addresses at which this node searches for nodes that it cannot reach.", jsonAddress(""), 0, maxPeers).
			orText(jsonAddress("")),
	}), "cluster", "cluster_id", "name", "links")
}

func bootstrapJSONSchema() *jsonSchema {
	return jsonMapping("The settings with which 'picket bootstrap' forms or joins a cluster, normally in "+DefaultBootstrapPath+".",
		mergeKeys(machineJSONProperties(), jsonProperties{
			"cluster":       jsonName("The name of the cluster."),
			"seeds":         jsonList("One IP address of each founding machine. The list must be the same on all of them.", jsonAddress(""), 1, MaxSeeds),
			"secret_file":   jsonPath("A file that contains the bootstrap secret. 'picket bootstrap secret' prints a new one."),
			"configuration": jsonPath("The cluster configuration to apply when the cluster has formed."),
			"name":          jsonName("The name of this node. The default is its host name."),
			"witness":       jsonText("The address of the witness store of a two-node cluster, as for 'picket init --witness'."),
		}), "cluster", "seeds", "secret_file")
}

// machineJSONProperties returns the keys that the node and bootstrap configurations have in common.
func machineJSONProperties() jsonProperties {
	link := jsonMapping("", jsonProperties{
		"interface": jsonInterface("The network interface."),
		"address":   jsonAddress("This node's address on that interface. Quote an IPv6 address."),
	}, "interface", "address").named("link")
	return jsonProperties{
		"role": jsonEnum("A member votes and can run resource groups. A witness only votes. A replica only holds asynchronous replicas.",
			RoleMember, RoleWitness, RoleReplica).withDefault(RoleMember),
		"links": jsonEntries("The links for heartbeats and other cluster traffic, one for each network interface.",
			link, 1, MaxLinks),
		"port":   jsonInt("The UDP and TCP port for cluster traffic. It must be the same on all nodes.", 1, 65535).withDefault(DefaultPort),
		"health": jsonListenAddress("the health endpoint for load balancers", DefaultHealthPort),
		"watchdog": (&jsonSchema{
			Description: "The watchdog device, if the cluster configuration gives this node a watchdog. 'auto' selects the most suitable one.",
			AnyOf: []*jsonSchema{
				jsonPattern("", `^(auto|off)$|`+watchdogPathPattern.String(), "auto, off or a device such as /dev/watchdog0"),
				jsonEnum("", WatchdogAuto, WatchdogOff),
			},
		}).withDefault(WatchdogAuto),
	}
}

// jsonListenAddress returns the schema of the address of an optional listener.
func jsonListenAddress(service string, defaultPort int) *jsonSchema {
	return jsonPattern(fmt.Sprintf("The ADDRESS or ADDRESS:PORT on which to serve %s, which is disabled by default. The default port is %d.",
		service, defaultPort), `^\[*`+addressSyntax+`\]*(:[0-9]+)?$`, "an IP address with an optional port, such as 192.168.60.11")
}
