package main

import (
	"runtime/debug"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestVersionFromBuild(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	build := func(module string, settings ...string) *debug.BuildInfo {
		info := &debug.BuildInfo{Main: debug.Module{Version: module}}
		for ; len(settings) > 0; settings = settings[2:] {
			info.Settings = append(info.Settings, debug.BuildSetting{Key: settings[0], Value: settings[1]})
		}
		return info
	}
	for _, c := range []struct {
		name string
		info *debug.BuildInfo
		want string
	}{
		{"no build information", nil, "1.3.0-dev"},
		{"a source archive", build("(devel)"), "1.3.0-dev"},
		{"a release", build("v1.2.3"), "1.2.3"},
		{"a release candidate", build("v1.3.0-rc.1"), "1.3.0-rc.1"},
		{"a commit before the first tag", build("v0.0.0-20260304030000-0123456789ab"), "1.3.0-dev+g012345678"},
		{"a commit after a tag", build("v1.2.4-0.20260304030000-0123456789ab"), "1.3.0-dev+g012345678"},
		{"a checkout", build("(devel)", "vcs.revision", commit, "vcs.modified", "false"), "1.3.0-dev+g012345678"},
		{
			"a modified checkout", build("v1.2.4-0.20260304030000-0123456789ab+dirty", "vcs.revision", commit, "vcs.modified", "true"),
			"1.3.0-dev+g012345678.dirty",
		},
	} {
		got := versionFromBuild("1.3.0-dev", c.info)
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		if product, format := state.SplitVersion(state.VersionWithFormat(got)); product != got || format != state.Format {
			t.Errorf("%s: the Raft log would record version %s with format %d", c.name, product, format)
		}
	}
}
