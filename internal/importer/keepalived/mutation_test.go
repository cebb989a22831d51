package keepalived

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestNoKeepalivedSettingIsSilent checks that changing or adding a keyword or a value in any one node's file
// always changes the output.
func TestNoKeepalivedSettingIsSilent(t *testing.T) {
	features, err := os.ReadFile("testdata/mutations/features.conf")
	if err != nil {
		t.Fatal(err)
	}
	samples := map[string]converttest.Source{"features": {"a.conf": string(features), "b.conf": string(features)}}
	for _, name := range []string{"pair", "gateways", "kubernetes", "balancer", "onefile"} {
		samples[name] = converttest.Source{}
		for _, s := range loadSources(t, "testdata/clusters/"+name) {
			samples[name][s.Path] = string(s.Text)
		}
	}
	for _, files := range samples {
		r, err := importFiles(files)
		if err != nil {
			t.Fatal(err)
		}
		checkValid(t, r)
	}
	inside := func(block, settings string) converttest.Addition {
		return converttest.Addition{After: `(?m)^ *` + block + `[^{\n]*\{$`, Format: "\n%s %s\n", Settings: settings}
	}
	converttest.MutationTest{
		Import:  importFiles,
		Samples: samples,
		All:     tier.Slow,
		Comment: regexp.MustCompile(`[#!].*`),
		Enums:   []string{"MASTER BACKUP", "PASS AH", "on off", "global link host", "nopreempt preempt", "root nobody"},
		Additions: []converttest.Addition{
			{After: `(?m)[^\s{}]( *$| \b)`, Format: " %s%s ", Settings: "bogus"},
			inside(`\w`, "bogus=1"),
			inside("global_defs", `router_id=x|y default_interface=eth7 vrrp_version=2|3 vrrp_garp_master_delay=7|8 smtp_alert=off
				script_user=x|y vrrp_startup_delay=7|8 smtp_server=x|y notification_email_from=x@example.org|y@example.org
				startup_script=/bin/x|/bin/y notify_fifo=/run/x|/run/y vrrp_iptables=X|Y`),
			inside("vrrp_instance", `priority=77 interface=eth7 advert_int=7|8 version=7|8 preempt_delay=7|8 dont_track_primary
				no_accept garp_master_delay=7|8 unicast_src_ip=10.7.7.7|10.7.7.8|bogus mcast_src_ip=10.7.7.7 strict_mode=on|off
				virtual_ipaddress=10.7.7.7 track_script=bogus notify_stop=/bin/x|/bin/y notify_fault=/bin/x|/bin/y
				notify_backup="/bin/x"|"/bin/x"~nobody use_vmac=x|y vrf=x|y smtp_alert=off`),
			inside("vrrp_sync_group", "sync_group_tracking_weight notify_stop=/bin/x|/bin/y"),
			inside("vrrp_script", "interval=7|8|bogus timeout=7|8|bogus weight=7|8|8~reverse|bogus fall=1|7|8 rise=7|8 user=x|y init_fail"),
			inside("vrrp_track_process", "full_command param_match=initial|partial quorum=7|8 delay=7|8 process=x"),
			inside("unicast_peer", "10.7.7.7 bogus"),
			inside("virtual_ipaddress", `10.7.7.7/24=|no_track|brd~10.7.7.255|brd~10.7.7.254|scope~host|track_group~x|label~x|dev|noprefixroute`),
			inside("virtual_routes", "10.7.0.0/16=via~10.0.0.7|via~10.0.0.7~no_track|via~10.0.0.7|via~10.0.0.6~via~10.0.0.7"),
			{After: `track_script \{\s+\w+`, Format: " %s %s", Settings: "weight=7|8|8~reverse|bogus"},
			{After: `\z`, Format: "\n%s { %s }", Settings: `vrrp_sync_group~unused=notify_master~/bin/x vrrp_script~chk_haproxy=script~/bin/x`},
		},
		Exemptions: exemptions,
	}.Run(t)
}

func importFiles(files converttest.Source) (convert.Result, error) {
	var sources []Source
	for _, name := range slices.Sorted(maps.Keys(files)) {
		sources = append(sources, Source{Path: name, Text: []byte(files[name])})
	}
	return Import(sources, Options{})
}

var exemptions = []converttest.Exemption{
	{Pattern: `: (virtual_server|SSL)[^«]*\{.*«|: virtual_server «`, Reason: "the report says that the block stays in keepalived.conf"},
	{Pattern: `: vrrp_(instance|sync_group) «\w+→`, Reason: "instances are matched by address, and a group is named after the first node's"},
	{
		Pattern: `script "(/bin/ping|killall) .*«`,
		Reason:  "the report says that the whole command is replaced by 'connectivity' or by a systemd resource",
	},
	{
		Pattern: `(b|gw2|master-[23])\.conf: .*« notify_\w+ /bin/x → `,
		Reason:  "with either value, the report says that this node's notify programs are replaced by those of the preferred node",
	},
}
