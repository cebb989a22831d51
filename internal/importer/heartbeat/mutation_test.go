package heartbeat

import (
	"regexp"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestNoHeartbeatSettingIsSilent checks that changing or adding a directive, a resource or an argument always
// changes the output.
func TestNoHeartbeatSettingIsSilent(t *testing.T) {
	samples := map[string]converttest.Source{}
	for _, name := range []string{"seed", "classic", "fenced", "sample", "everything"} {
		f := loadFiles(t, "testdata/clusters/"+name)
		samples[name] = converttest.Source{
			"ha.cf": string(f.HACF), "haresources": string(f.Resources), "authkeys": string(f.Authkeys),
		}
	}
	const directives = `bogus=1 deadtime=77|78|7~78 initdead=77|78 keepalive=7|8 auto_failback=legacy~off|on~off realtime=bogus
		watchdog=/dev/x|/dev/y cluster=x|y udpport=7|8 ping_group=x|x~10.7.7.7/8|x~10.7.7.7/9 quorum_server=x|y autojoin=other|any
		respawn=root~/bin/x|nobody~/bin/x|nobody~/bin/x~-v serial=/dev/x|/dev/x~/dev/y`
	converttest.MutationTest{
		Import: func(s converttest.Source) (convert.Result, error) {
			return Import(Files{HACF: []byte(s["ha.cf"]), Resources: []byte(s["haresources"]), Authkeys: []byte(s["authkeys"])}, Options{})
		},
		Samples: samples,
		All:     tier.Slow,
		Comment: regexp.MustCompile(`#.*`),
		Enums:   []string{"on off legacy", "true false", "yes no", "lanplus lan", "admin operator user", "md5 sha1 crc"},
		Additions: []converttest.Addition{
			{After: `(?m)[^\s\\]([ \t]*$|[ \t]\b)`, Format: " %s%s ", Settings: "bogus"},
			{File: "ha.cf", After: `\A|\z`, Format: "\n%s %s\n", Settings: directives},
			{File: "haresources", After: `/eth0\b`, Format: "%s%s", Settings: ":=7|8 /=eth7|10.7.7.255"},
			{File: "haresources", After: `\w::\S*\w`, Format: "%s%s", Settings: "::=x|y"},
		},
		Exemptions: exemptions,
	}.Run(t)
}

var exemptions = []converttest.Exemption{
	{Pattern: `/authkeys: `, Reason: "the report says that no key is imported, and never quotes the file"},
	{Pattern: `«canary-bmc|: (env|made_up)\b`, Reason: "the report names the setting, but withholds values that may be secrets"},
	{Pattern: `poller «`, Reason: "the report names the program, but withholds its arguments, which may be secrets"},
	{
		Pattern: `: stonith(_host \S+)? (baytech|rps10|external/ssh|meatware|null)\b.*«|ipmi\.conf«`,
		Reason:  "the report says that the whole device is not imported, and its parameters may be secrets",
	},
	{
		Pattern: `: (respawn|failfast) («.*/(ipfail|dopd|hbagent)$|hacluster «.*ipfail»)`,
		Reason:  "the report says what replaces this program of Heartbeat, whatever its user and directory were",
	},
}
