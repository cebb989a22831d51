package packaging

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestUnit checks the directives of picket.service on which the daemon and the setup commands rely.
func TestUnit(t *testing.T) {
	directives := map[string]string{}
	// These directives may be repeated.
	lists := map[string][]string{"After": nil, "Wants": nil, "CapabilityBoundingSet": nil, "SystemCallFilter": nil}
	for i, l := range strings.Split(Unit, "\n") {
		l = strings.TrimSpace(l)
		if l == "" || l[0] == '#' || l[0] == '[' {
			continue
		}
		k, v, ok := strings.Cut(l, "=")
		if _, is := lists[k]; is {
			lists[k] = append(lists[k], strings.Fields(v)...)
			continue
		}
		if _, dup := directives[k]; !ok || dup {
			t.Errorf("line %d is not a directive, or is a duplicate: %s", i+1, l)
		}
		directives[k] = v
	}
	for k, want := range map[string]string{
		"ExecStart":  "/usr/bin/picket daemon", // init and join substitute the real path
		"Type":       "notify",                 // the daemon sends READY=1 and RELOADING=1
		"ExecReload": "/usr/bin/picket reload", // must have the same path as ExecStart
		"KillMode":   "process",                // resources must survive a crash of the daemon
		"Restart":    "always",
		// TimeoutStopSec must exceed the 80 s for which the daemon waits for an unresponsive node. The daemon
		// extends it while a stop makes progress.
		"TimeoutStopSec":           "90s",
		"RuntimeDirectory":         "picket",
		"RuntimeDirectoryPreserve": "restart", // the record of running resources must survive a crash
		"StateDirectoryMode":       "0700",    // the directory holds keys
		"OOMScoreAdjust":           "-1000",
		"LimitMEMLOCK":             "infinity",          // with any other limit, the daemon locks no memory
		"LimitRTPRIO":              "1",                 // rtPriority in internal/daemon/machine
		"Delegate":                 "yes",               // agents have control groups under the unit's
		"OOMPolicy":                "continue",          // an OOM kill of one service must stop nothing else
		"Environment":              "PICKET_CONFINED=1", // otherwise agents inherit the daemon's sandbox
		"SystemCallErrorNumber":    "EPERM",             // otherwise a blocked system call kills the daemon
		"ConditionPathExists":      "/etc/picket/node.yaml",
	} {
		if directives[k] != want {
			t.Errorf("%s=%s, want %s", k, directives[k], want)
		}
	}
	// Administrators and packages add the dependencies of agents to resource-agents-deps.target. Virtual IPs
	// need network-online.target.
	for _, u := range []string{"resource-agents-deps.target", "network-online.target", "picket-launcher.service"} {
		if !slices.Contains(lists["After"], u) || !slices.Contains(lists["Wants"], u) {
			t.Errorf("%s is not in both Wants and After", u)
		}
	}
	// Waiting for these units would let an unreachable file server or iSCSI portal prevent the node from
	// voting.
	for _, u := range []string{"remote-fs.target", "remote-fs-pre.target", "iscsi.service", "open-iscsi.service", "blk-availability.service"} {
		if slices.Contains(lists["After"], u) {
			t.Errorf("After lists %s, which delays the daemon at boot; it belongs in picket-resources.target", u)
		}
	}
	for _, denied := range lists["SystemCallFilter"] {
		if name := strings.TrimPrefix(denied, "~"); name == "bpf" || name == "@privileged" {
			t.Errorf("SystemCallFilter denies %s, which the address deadline needs", name)
		}
	}
	for k := range directives {
		if strings.HasPrefix(k, "Private") || strings.HasPrefix(k, "Protect") || strings.HasPrefix(k, "Read") || strings.HasPrefix(k, "Inaccessible") ||
			strings.HasPrefix(k, "Bind") || strings.HasPrefix(k, "Root") || strings.HasPrefix(k, "Mount") || k == "TemporaryFileSystem" || k == "DynamicUser" {
			t.Errorf("%s gives the daemon a private mount namespace", k)
		}
		if strings.HasPrefix(k, "Device") || strings.HasPrefix(k, "IPAddress") {
			t.Errorf("%s applies to the whole cgroup, which still contains services started before an upgrade", k)
		}
	}
}

// TestLauncherUnit checks that the launcher's unit has no unexpected directives. Agents inherit its settings,
// and they need the full privileges of root.
func TestLauncherUnit(t *testing.T) {
	b, err := os.ReadFile("picket-launcher.service")
	if err != nil {
		t.Fatal(err)
	}
	_, service, _ := strings.Cut(string(b), "[Service]\n")
	got := slices.DeleteFunc(strings.Split(service, "\n"), func(l string) bool { return l == "" || l[0] == '#' })
	want := []string{"ExecStart=/usr/bin/picket launcher /run/picket-launcher/socket", "Restart=always", "RestartSec=100ms",
		"RuntimeDirectory=picket-launcher", "RuntimeDirectoryMode=0700", "KillMode=process",
		"TasksMax=infinity", "OOMPolicy=continue", "OOMScoreAdjust=-1000", "Nice=-10"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
