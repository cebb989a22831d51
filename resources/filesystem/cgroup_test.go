package filesystem

import (
	"strings"
	"testing"
)

// TestCgroupProtectionReason checks that the root cgroup, slices, and cgroups that contain process 1 or picket
// are never killed.
func TestCgroupProtectionReason(t *testing.T) {
	const own, first = "/system.slice/picket.service", "/init.scope"
	for group, want := range map[string]string{
		"/system.slice/nginx.service": "", "/user.slice/user-0.slice/session-3.scope": "", "/docker/0123": "", "/lab/a/b": "",
		"": "root cgroup or in none", "/": "root cgroup or in none", own: "picket itself", "/system.slice": "picket itself",
		"/system.slice/picket-launcher.service": "picket itself", "/system.slice/picket-services.service/picket-1/a/service": "",
		"/init.scope": "process 1", "/user.slice": "a slice", "/machine.slice/x.slice": "a slice",
		"/../outer": "not visible", "/..": "not visible", "relative": "not visible",
	} {
		got := cgroupProtectionReason(group, own, first)
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: %q, want %q", group, got, want)
		}
	}
	if cgroupProtectionReason("/lab", "/lab/node1", "/") == "" || cgroupProtectionReason("/lab/node1", "/lab/node10", "/") != "" || cgroupProtectionReason("/lab", "/", "/lab/x") == "" {
		t.Error("an ancestor of picket's or PID 1's cgroup is not protected, or a cgroup that only shares a name prefix is")
	}
	if g := parseUnifiedCgroupPath("9:name=systemd:/x\n0::/a b\n"); g != "/a b" {
		t.Errorf("%q", g)
	}
}
