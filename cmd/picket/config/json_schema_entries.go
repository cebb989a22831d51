package config

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/ip"
	"github.com/picket-ha/picket/resources/postgresql"
)

const (
	httpURLSyntax = `^[Hh][Tt][Tt][Pp][Ss]?://`
	// prefixPattern matches an address with a prefix length or a netmask.
	prefixPattern = `^\s*(` + ipv4Syntax + `/(3[0-2]|[12]?[0-9])|` + ipv6Syntax + `/[0-9]{1,3}|` + addressSyntax + `\s*[/ ]\s*` + ipv4Syntax + `)\s*$`
)

// resourceJSONSchema returns the schema of an entry of "resources".
func resourceJSONSchema() *jsonSchema {
	timeout := func(description string) *jsonSchema {
		return jsonDuration(description, 100*time.Millisecond, time.Hour)
	}
	interval := func(description string) *jsonSchema { return jsonDuration(description, minMonitorInterval, time.Hour) }
	deepCheck := jsonMapping("", jsonProperties{
		"depth":    jsonInt("The depth, which the agent receives as OCF_CHECK_LEVEL.", 1, state.MaxMonitorDepth),
		"interval": interval("The time between deep checks.").withDefault(time.Minute),
		"timeout":  timeout("The time allowed for one deep check."),
	}, "depth").named("deep-check")
	common := jsonProperties{
		"monitor": jsonMapping("The health check schedule, as a mapping or as an interval alone.", jsonProperties{
			"interval": interval("The time between health checks. The default depends on the type of the resource."),
			"timeout":  timeout("The time allowed for one health check."),
			"depth":    jsonEntries("The deep checks of an OCF agent.", deepCheck, 0, state.MaxDeepMonitors),
		}).orText(interval("")).orEmpty().named("monitor"),
		"start_timeout": timeout("The time allowed to start this resource. The default depends on its type.").named("start-timeout"),
		"stop_timeout":  timeout("The time allowed to stop this resource. The default depends on its type.").named("stop-timeout"),
		"on_fail": jsonEnum("The response to a failed health check.", state.OnFailRestart, state.OnFailMove, state.OnFailStop,
			state.OnFailFence, state.OnFailIgnore).withDefault(state.OnFailRestart).named("on-fail"),
		"clone": jsonBool("true runs the resource on every node of the group. It is valid for systemd, script and ocf.", false).named("clone"),
		"may_run_twice": jsonBool("true accepts that the service runs on two nodes at once, and is reachable on both, in a group with a 'proof' key.",
			false).named("may-run-twice"),
		"data": jsonEnum("Admits a database to a group without storage or replication. 'disposable' accepts the loss of its data in a failover, "+
			"and 'external' states that every node has the same data.", dataDisposable, dataExternal).named("data"),
	}
	resource := func(own jsonProperties, required ...string) *jsonSchema {
		return jsonMapping("", mergeKeys(common, own), required...)
	}
	return jsonTypedEntry("resource", jsonProperties{
		"ip": resource(jsonProperties{
			"ip": jsonPattern("A virtual IP address with its prefix length. Quote an IPv6 address.", prefixPattern,
				"an IP address with its prefix length, such as 192.168.60.200/24"),
			"interface": jsonInterface("The network interface, which must have the same name on every node."),
			"announce": jsonEnum("How the network learns which node has the address. 'arp' also covers IPv6 neighbor discovery.",
				"arp", state.AnnounceBGP, state.AnnounceNone).withDefault("arp"),
			"bgp_socket": jsonPath("The control socket of BIRD or of FRR's bgpd, if it is not at a default path."),
			"dad": jsonEnum("The method of duplicate address detection. 'kernel' is valid only for IPv6.", "probe", "kernel", "off").
				withDefault("probe"),
			"probe_wait": jsonDuration("How long to wait for a reply to the probe.", time.Millisecond, 5*time.Second).withDefault(ip.DefaultProbeWait),
			"refresh":    jsonDuration("The interval at which the address is announced again.", time.Second, time.Hour).withDefault(ip.DefaultRefresh),
			"source":     jsonBool("For IPv6, true lets the node use the address as the source of its own connections.", false),
		}, "interface"),
		"filesystem": resource(jsonProperties{
			"filesystem": jsonPath("The mount point of a file system."),
			"device": jsonPattern("The block device or NFS export. Prefer a path in /dev/disk/by-id.", `^(/|UUID=|LABEL=|.+:/)`,
				"a path under /dev, UUID=..., LABEL=... or SERVER:/PATH"),
			"type":    jsonText("The file system type, such as ext4, xfs, btrfs or nfs."),
			"options": jsonText("Comma-separated options, as for mount(8)."),
			"fsck": jsonEnumOrBlank("'preen' runs fsck -p before each mount of ext2, ext3 or ext4.", filesystem.FsckOff, filesystem.FsckPreen).
				withDefault(filesystem.FsckOff),
			"device_wait": jsonDuration("How long to wait for the device to appear. The default is "+display.Duration(filesystem.DefaultDeviceWait)+".",
				100*time.Millisecond, 10*time.Minute),
			"reserve": jsonBool("true protects the disk with a SCSI or NVMe persistent reservation.", false),
		}, "device", "type"),
		"systemd": resource(jsonProperties{"systemd": jsonText("A systemd unit. A name without a suffix refers to a service.")}),
		"script": resource(jsonProperties{
			"script": jsonPath("An init script or a Heartbeat resource script, in /etc/init.d, /etc/rc.d/init.d, /etc/ha.d/resource.d or /etc/picket/scripts."),
			"style": jsonEnum("'lsb' interprets the exit code of the status action, and 'heartbeat' its output. The default is 'heartbeat' "+
				"in /etc/ha.d/resource.d, and 'lsb' elsewhere.", state.StyleLSB, state.StyleHeartbeat),
			"args": argumentsJSONSchema("The arguments that precede the action, for the 'heartbeat' style.", 0),
		}),
		"ocf": resource(jsonProperties{
			"ocf":     jsonPattern("An OCF resource agent, as PROVIDER:AGENT.", `.:.`, "PROVIDER:AGENT, such as heartbeat:apache"),
			"name":    jsonText("A name that distinguishes this resource from others that use the same agent."),
			"params":  paramsJSONSchema("The agent's parameters."),
			"promote": jsonBool("true runs the agent on every node of the group, and promotes it on the active node.", false),
		}),
		"disk": resource(jsonProperties{
			"disk": jsonPattern("A whole shared disk, which is reserved so that it rejects writes from all other nodes.", `^/dev/`, "a path under /dev"),
		}),
		"lvm":  resource(jsonProperties{"lvm": jsonText("The name of an LVM volume group, which is activated on the active node.")}),
		"drbd": resource(jsonProperties{"drbd": jsonText("The name of a DRBD resource, which is promoted on the active node.")}),
		"postgresql": resource(jsonProperties{
			"postgresql": jsonPattern("A replicated PostgreSQL cluster, as VERSION/NAME. The primary runs on the active node.", `^[0-9]+/\w`,
				"a version and a name as pg_lsclusters shows them, such as 15/main"),
			"max_loss": jsonType("integer").described("The amount of WAL that a failover is allowed to lose. With 0, replication is synchronous.").
				orText(jsonPattern("", `^[0-9]+ ?([kKMG]i?)?B?$`, "0, or a size such as 16MB")).withDefault(0),
			"data_dir":   jsonPath("The data directory, if it is not the distribution's default."),
			"config_dir": jsonPath("The directory that contains postgresql.conf, if it is not the distribution's default."),
			"bin_dir":    jsonPath("The directory that contains the programs postgres and pg_ctl, if it is not the distribution's default."),
			"parameters": jsonMap("PostgreSQL parameters for all nodes.", jsonPattern("", `^[A-Za-z_][\w.]*$`, "the name of a parameter"),
				jsonType("string", "number", "boolean"), postgresql.MaxDeclared).orEmpty(),
			"pg_hba":         jsonTexts("Rules that precede those in each node's pg_hba.conf.", 0, postgresql.MaxDeclared),
			"min_standbys":   jsonInt("Commits wait while fewer standbys are in sync. It requires max_loss: 0. The default is 1 with three or more replicas, and two replicas require the key.", 0, state.MaxNodes-1),
			"restore_backup": jsonText("A shell command that restores a base backup into $PGDATA, to rebuild a standby."),
			"may_differ":     jsonTexts("The parameters and extensions that may differ between nodes without a warning.", 0, postgresql.MaxDeclared),
		}),
		"pgbouncer": resource(jsonProperties{
			"pgbouncer":     jsonTexts("Each PgBouncer to pause during a switchover, as HOST or HOST:PORT.", 1, 16),
			"databases":     jsonTexts("The databases to pause, by their names in PgBouncer.", 1, 16),
			"user":          jsonText("One of PgBouncer's admin_users.").withDefault("picket"),
			"password_file": jsonPath("A file that contains the user's password. It must have mode 0600 and exist on every node of the group."),
			"ca":            jsonPath("A PEM file with PgBouncer's certificates, or with that of their CA. It is required unless insecure is true."),
			"insecure":      jsonBool("true logs in without verifying PgBouncer. An attacker on the network can then take over the admin login.", false),
			"pause_timeout": jsonDuration("How long a switchover waits for transactions to end.", 100*time.Millisecond, 15*time.Second).withDefault(5 * time.Second),
			"max_pause":     jsonDuration("The time after which any node of the group ends a pause.", time.Second, 10*time.Minute).withDefault(30 * time.Second),
		}, "databases", "password_file"),
		"follow": resource(jsonProperties{
			"follow": jsonPattern("A URL or a script that succeeds only on the node where the group should run.", httpURLSyntax+`|^/`,
				"an http:// or https:// URL, or the path of a script"),
			"args":   argumentsJSONSchema("The arguments of the script.", 0),
			"expect": jsonText("Text that the response or the script's output must also contain."),
			"ca":     jsonPattern("A PEM file with the certificates to trust for https://.", `^(/|$)`, "an absolute path"),
		}),
	})
}

// argumentsJSONSchema returns the schema of what readArguments accepts.
func argumentsJSONSchema(description string, minItems int) *jsonSchema {
	item := jsonMapping("A value, or {file: PATH} for a secret.", jsonProperties{
		"file": jsonPath("A file that contains the value. It must have mode 0600 and exist on every node."),
	}, "file")
	item.Type = append(item.Type, "string", "number")
	return jsonList(description, item.orSpelled(jsonType("boolean", "null")).named("argument"), minItems, 0).
		orSpelled(jsonType("string", "number", "boolean", "object"))
}

// paramsJSONSchema returns the schema of parameters that are passed to a program in its environment.
func paramsJSONSchema(description string) *jsonSchema {
	value := jsonMapping("A value, or {file: PATH} for a secret.", jsonProperties{
		"file": jsonPath("A file that contains the value. It must have mode 0600 and exist on every node."),
	})
	value.Type = append(value.Type, "string", "number", "boolean")
	name := jsonPattern("", `^[A-Za-z_][A-Za-z0-9_]*$`, "a name of letters, digits and underscores")
	return jsonMap(description, name, value.named("parameter"), 0).orEmpty()
}

// fenceJSONSchema returns the schema of an entry of "fence".
func fenceJSONSchema() *jsonSchema {
	common := jsonProperties{
		"identity": jsonEnumOrBlank("'trusted' declares that this device controls this node, which picket otherwise verifies. Set it only "+
			"after you have seen the device power off the correct machine.", "trusted").named("identity"),
		"level": jsonInt("The fencing level. Set it on all of a node's devices or on none. The levels are tried in order, and all "+
			"devices of one level must be off.", 1, MaxLevel).named("level"),
	}
	https := jsonProperties{
		"fingerprint": jsonTexts("The SHA-256 fingerprint of the device's certificate, or a list of fingerprints.", 0, 0),
		"ca_file":     jsonPath("A PEM file with the CA certificates to trust. The default is the system's certificates."),
		"insecure": jsonBool("true disables certificate verification. An attacker on the network can then read the password and report "+
			"a running machine as off.", false),
		"timeout": jsonDuration("The time allowed for one power operation. The default is 15s.", 15*time.Second, 5*time.Minute),
	}
	seconds := func(description string) *jsonSchema {
		return jsonDuration(description, time.Second, state.MaxWatchdogTimeout)
	}
	return jsonTypedEntry("fence", jsonProperties{
		"ipmitool": jsonMapping("", mergeKeys(common, jsonProperties{
			"ipmitool": jsonPattern("An IPMI BMC, given by the options of ipmitool: -I lanplus -H HOST -U USER -f PASSWORD_FILE.", `-H`,
				"options such as -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc"),
		})),
		"redfish": jsonMapping("", mergeKeys(common, https, jsonProperties{
			"redfish":       jsonText("The HTTPS URL of a Redfish BMC."),
			"user":          jsonText("An account that can control power."),
			"password_file": jsonPath("A file that contains the account's password."),
			"port":          jsonText("The ID of the system, if the BMC manages several."),
		}), "user", "password_file"),
		"proxmox": jsonMapping("", mergeKeys(common, https, jsonProperties{
			"proxmox":    jsonTexts("The HTTPS URLs of one or more hosts of a Proxmox VE cluster.", 0, 0),
			"token":      jsonPattern("The ID of an API token.", `@.+!`, "USER@REALM!NAME, such as picket@pve!fence"),
			"token_file": jsonPath("A file that contains the token's secret."),
			"port":       jsonText("The VMID of the virtual machine. By default, it is found by the node's UUID."),
		}), "token", "token_file"),
		"libvirt": jsonMapping("", mergeKeys(common, jsonProperties{
			"libvirt": jsonPattern("The libvirt URI of the host that runs this node's virtual machine.", `:/`, "a URI such as qemu+tls://HOST/system"),
			"port":    jsonText("The name or UUID of the virtual machine. By default, it is found by the node's UUID."),
		})),
		"agent": jsonMapping("", mergeKeys(common, jsonProperties{
			"agent": jsonPattern("A fence agent in /usr/sbin, which must be installed on every node.", `^(stonith:)?(/usr/sbin/)?fence_[a-z0-9_-]+$`,
				"the name of a fence agent, such as fence_apc"),
			"params": jsonMap("The agent's parameters. To read a secret from a file, append _file to the parameter's name.",
				nil, jsonText("The value of the parameter."), 0).orEmpty(),
			"port":    jsonText("The outlet, or the name of the virtual machine."),
			"timeout": jsonDuration("The time allowed for one power operation. The default is the agent's own timeouts.", 5*time.Second, 5*time.Minute),
		})),
		"watchdog": jsonMapping("", jsonProperties{
			"watchdog": jsonMapping("The node's watchdog, which resets the node if it loses its lease. node.yaml selects the device.", jsonProperties{
				"timeout":    seconds("This node's watchdog timeout, in whole seconds. The default is the value of 'watchdog' under 'timing'."),
				"pretimeout": seconds("How long before the reset the kernel should panic, in whole seconds. It must be shorter than the timeout."),
			}).orEmpty(),
		}),
	})
}

// alertJSONSchema returns the schema of an entry of "alerts".
func alertJSONSchema() *jsonSchema {
	url := func(description string) *jsonSchema {
		return jsonPattern(description, httpURLSyntax, "an http:// or https:// URL")
	}
	common := jsonProperties{
		"severity": jsonEnum("'warning' sends all problems. 'critical' sends only those of services that are down or at risk.",
			"warning", "critical").withDefault("warning").named("severity"),
		"groups": jsonNames("Sends only the alerts that concern these resource groups.", 0, 0).named("alert-groups"),
		"link":   url("The URL of the web UI to include in alerts. It must not contain a login.").named("alert-link"),
	}
	mail := jsonMapping("Sends email. The value is an address, a list of addresses, or a mapping of email settings.", jsonProperties{
		"to":     jsonTexts("The recipients' addresses.", 0, 0),
		"from":   jsonPattern("The sender's address. The default is picket@ followed by the host name.", "@", "an email address"),
		"server": jsonText("The SMTP server, as HOST or HOST:PORT. The default is localhost:25."),
		"tls": jsonEnum("'may' uses STARTTLS if the server offers it, 'starttls' requires it, and 'tls' uses implicit TLS. The default "+
			"depends on the server, the port and the login.",
			state.MailTLSNone, state.MailTLSOpportunistic, state.MailTLSRequired, state.MailTLSImplicit),
		"user":          jsonText("The SMTP login."),
		"password_file": jsonPath("A file that contains the password of the SMTP login."),
	}, "to")
	mail.Type, mail.Items = append(mail.Type, "array", "string"), jsonText("")
	webhook := jsonMapping("Posts to a URL. The value is the URL, or a mapping of webhook settings.", jsonProperties{
		"url":              url("The URL. Use 'url_file' instead if the URL is a secret."),
		"url_file":         jsonPath("A file that contains the URL."),
		"header_file":      jsonPath("A file that contains an HTTP header, such as Authorization."),
		"format":           jsonEnum("The format of the payload.", append(slices.Clone(state.HookFormats), "picket")...).withDefault("picket"),
		"routing_key_file": jsonPath("For PagerDuty, a file that contains the integration key."),
	}).orText(url(""))
	webhook.MinProperties = 1
	return jsonTypedEntry("alert", jsonProperties{
		"mail": jsonMapping("", mergeKeys(common, jsonProperties{"mail": mail.orSpelled(jsonType("number", "boolean", "null"))})),
		"webhook": jsonMapping("", mergeKeys(common, jsonProperties{
			"webhook":   webhook,
			"keepalive": jsonDuration("Makes the webhook a dead man's switch, which receives a request at this interval and no alerts.", minKeepalive, maxKeepalive),
		})),
		"rcd": jsonMapping("", mergeKeys(common, jsonProperties{"rcd": jsonPath("The directory that contains a Heartbeat status script.")})),
		"program": jsonMapping("", mergeKeys(common, jsonProperties{
			"program": jsonPath("A Pacemaker-style alert agent, which must exist on every node."),
			"to":      argumentsJSONSchema("The recipients, which the program receives in CRM_alert_recipient.", 0),
			"params":  paramsJSONSchema("Additional environment variables of the program."),
			"timeout": jsonDuration("The time allowed for one run.", time.Second, 5*time.Minute).withDefault(DefaultAlertTimeout),
		})),
	})
}
