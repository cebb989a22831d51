package pacemaker

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// The attributes and values that the mutations add are those of Pacemaker's schemas (xml/*.rng) and options
// (lib/common/options.c), plus an unknown attribute and an invalid value.
const (
	addedMeta = `bogus=1|2 target-role=Stopped|Unpromoted|bogus is-managed=false|bogus maintenance=true|bogus priority=7|8
		critical=false resource-stickiness=7|8|INFINITY|bogus migration-threshold=7|8|0|INFINITY|bogus failure-timeout=77s|78s|bogus
		multiple-active=block|stop_only requires=nothing|quorum allow-migrate=true ordered=false|bogus collocated=false|bogus
		promotable=bogus clone-max=7|8 clone-min=7 globally-unique=true promoted-max=0|7 remote-node=guest`
	addedProperties = `bogus=1|2 no-quorum-policy=demote|fence|suicide|bogus stonith-enabled=false|bogus stonith-action=off|reboot
		startup-fencing=false|bogus symmetric-cluster=false|bogus maintenance-mode=true|bogus stop-all-resources=true|bogus
		is-managed-default=false|bogus stonith-watchdog-timeout=77s|78s|bogus default-action-timeout=77s|78s|bogus
		default-resource-stickiness=7|8|bogus start-failure-is-fatal=false shutdown-lock=true cluster-delay=77s|78s`
	addedToOperations = `bogus=1|2 timeout=77s|78s|2h|3h|1ms|bogus on-fail=ignore|block|stop|standby|demote|restart-container|bogus
		enabled=false|bogus role=Stopped|Unpromoted|bogus start-delay=7s|8s interval-origin=02:00 record-pending=false
		OCF_CHECK_LEVEL=7|8|700|bogus`
	addedParameters = `bogus=1|2 cidr_netmask=23|bogus nic=eth7:1|eth7:2 port=7|8|bogus privlvl=user|callback lanplus=0 cipher=7
		pcmk_off_timeout=7s|77s|77min|78min pcmk_host_check=none dampen=77s|77min|78min|bogus`
)

// TestNoPacemakerSettingIsSilent checks that changing or adding an attribute or a value always changes the
// output, in all three syntaxes.
func TestNoPacemakerSettingIsSilent(t *testing.T) {
	samples := map[string]converttest.Source{}
	for _, pattern := range []string{"clusters/*/cib.xml", "clusters/*/*-*.txt", "mutations/*"} {
		paths, _ := filepath.Glob("testdata/" + pattern)
		if len(paths) == 0 {
			t.Fatalf("no sample matches %s", pattern)
		}
		for _, p := range paths {
			name := filepath.Base(p)
			samples[filepath.Base(filepath.Dir(p))+"-"+name] = converttest.Source{name: string(readTestFile(t, p))}
		}
	}
	const attribute, nvpair = ` %s="%s"`, `<nvpair name="%s" value="%s"/>`
	xml := func(after, format, settings string) converttest.Addition {
		return converttest.Addition{File: `\.xml$`, After: after, Format: format, Settings: settings}
	}
	converttest.MutationTest{
		Import: func(s converttest.Source) (convert.Result, error) {
			return Import([]byte(slices.Collect(maps.Values(s))[0]), Options{})
		},
		Samples: samples,
		All:     tier.Slow,
		Enums: []string{
			"true false", "on off", "INFINITY -INFINITY 500 0", "inf -inf 500", "Mandatory Optional Serialize",
			"start stop promote demote", "Master Slave Started Stopped", "Promoted Unpromoted Started Stopped",
			"ignore block stop restart fence standby", "freeze demote suicide", "eq ne lt lte gt gte", "defined not_defined",
			"and or", "ocf lsb systemd service", "prefers avoids", "async sync none",
		},
		Additions: []converttest.Addition{
			xml(`<[a-z_-]+`, attribute, "bogus=1"),
			xml(`<[a-z][^>]*[^/]>`, "<%s%s/>", "bogus"),
			xml(`<(primitive|group|clone|master|template) [^>]*[^/]>`, "<meta_attributes>"+nvpair+"</meta_attributes>", addedMeta),
			xml(`<primitive [^>]*[^/]>`, "<instance_attributes>"+nvpair+"</instance_attributes>", addedParameters),
			xml(`<rsc_defaults>\s*<meta_attributes[^>]*>`, nvpair, addedMeta),
			xml(`<op_defaults>\s*<meta_attributes[^>]*>`, nvpair, addedToOperations),
			xml(`<cluster_property_set[^>]*>`, nvpair, addedProperties),
			xml(`<(instance_attributes|meta_attributes|cluster_property_set)`, attribute, "score=7|8"),
			xml(`<op\b`, attribute, addedToOperations),
			xml(`<node\b`, attribute, "type=remote|bogus score=7"),
			xml(`<rsc_location`, attribute, "role=Promoted|Unpromoted|bogus resource-discovery=never|exclusive"),
			xml(`<rsc_colocation`, attribute,
				"influence=false|bogus node-attribute=site rsc-role=Unpromoted|Stopped|bogus with-rsc-role=Unpromoted|Stopped|bogus"),
			xml(`<rsc_order`, attribute,
				"symmetrical=false|bogus kind=Serialize|bogus score=0|bogus require-all=false|bogus first-action=stop|bogus then-action=promote"),
			xml(`<resource_set`, attribute, "sequential=false|bogus require-all=false role=Promoted action=stop ordering=bogus score=7"),
			xml(`<rule\b`, attribute, "role=Promoted|Unpromoted boolean-op=bogus score-attribute=site"),
			xml(`<expression`, attribute, "type=version|bogus value-source=param"),
			xml(`<fencing-level`, attribute, "target-pattern=n.* target-attribute=rack"),
			{File: `\.txt$`, After: `(?m)[^\s\\]( *$| \b)`, Format: " %s%s ", Settings: "bogus bogus==1"},
		},
		Exemptions: exemptions,
	}.Run(t)
}

var exemptions = []converttest.Exemption{
	{
		Pattern: `\bid="«[^»]*»"|\(id: ?[^)]*«|\(«[\w.-]+→[\w.-]+»\)$|` +
			`(Attributes|Attrs|Properties|Recipient|monitor|start|stop): ?«[^»]*»[^=]*( \(value.*)?$|` +
			`: (node|property|\w+_defaults) «[\w-]+→[\w-]+»:`,
		Reason: "ids of nodes, blocks, operations and constraints configure nothing",
	},
	{
		Pattern: `(clone|Clone:) ?«(gateway_clone→|→ bogus)|Resource: «fs_mysql→`,
		Reason:  "the id of a resource is used only for references, and nothing refers to these",
	},
	{
		Pattern: `<cib [^>]*«|<status«`,
		Reason:  "the version stamps and the status section of a CIB are not configuration",
	},
	{
		Pattern: `«[^»]*(canary|three)|(password|test_passwd)"?( value)?="?(canary[\w -]*|\*+)"? ?«`,
		Reason:  "the report says where to put the secret, and never quotes it",
	},
	{
		Pattern: `(clone id="|Clone: |: clone )dlm_clone|: primitive dlm |(Clone:|: clone) ?«dlm_clone`,
		Reason:  "the report says that the whole resource is not imported",
	},
	{
		Pattern: `fence_(alice|bob)_elsewhere|Location Constraints: > Resource: fence_`,
		Reason:  "the report says that the whole constraint on a fence device is not needed",
	},
	{
		Pattern: `(index="|Level )«\d→\d»`,
		Reason:  "only the order of fencing levels matters, and the mutation keeps it",
	},
	{
		Pattern: `«→ on-fail="block"».*on-fail="block"`,
		Reason:  "the mutation repeats a value that the source already has",
	},
	{
		Pattern: `"in_turn"> > <resource_set«→ sequential="false"»`,
		Reason:  "a set with one resource has no internal order",
	},
}
