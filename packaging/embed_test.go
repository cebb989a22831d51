package packaging

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestUnit holds what the daemon and the set-up rely on in the unit.
func TestUnit(t *testing.T) {
	directives := map[string]string{}
	lists := map[string][]string{"After": nil, "Wants": nil, "CapabilityBoundingSet": nil, "SystemCallFilter": nil} // these add up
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
			t.Errorf("line %d is no directive, or is given twice: %s", i+1, l)
		}
		directives[k] = v
	}
	for k, want := range map[string]string{
		"ExecStart":                "/usr/bin/picket daemon", // init and join put the real path there
		"Type":                     "notify",                 // the daemon says READY=1 and RELOADING=1
		"ExecReload":               "/usr/bin/picket reload", // the same path as ExecStart
		"KillMode":                 "process",                // what runs outlives the daemon's crash
		"Restart":                  "always",
		"TimeoutStopSec":           "90s", // longer than the daemon waits for a node that answers nothing, 80 s; while it stops it asks for more
		"RuntimeDirectory":         "picket",
		"RuntimeDirectoryPreserve": "restart", // the record of what may run survives a crash
		"StateDirectoryMode":       "0700",    // it holds keys
		"OOMScoreAdjust":           "-1000",
		"LimitMEMLOCK":             "infinity",          // with any other limit the daemon locks nothing
		"LimitRTPRIO":              "1",                 // app's rtPriority
		"Delegate":                 "yes",               // agents have control groups below the unit's
		"OOMPolicy":                "continue",          // a service killed for memory stops nothing else
		"Environment":              "PICKET_CONFINED=1", // else agents inherit the daemon's limits
		"SystemCallErrorNumber":    "EPERM",             // else a call that is refused kills the daemon
		"ConditionPathExists":      "/etc/picket/node.yaml",
	} {
		if directives[k] != want {
			t.Errorf("%s=%s, want %s", k, directives[k], want)
		}
	}
	// What agents need is said there by the administrator, and by packages; network-online.target is for addresses.
	for _, u := range []string{"resource-agents-deps.target", "network-online.target", "picket-launcher.service"} {
		if !slices.Contains(lists["After"], u) || !slices.Contains(lists["Wants"], u) {
			t.Errorf("%s is not both wanted and waited for", u)
		}
	}
	// A server or a portal that does not answer would keep the node from voting.
	for _, u := range []string{"remote-fs.target", "remote-fs-pre.target", "iscsi.service", "open-iscsi.service", "blk-availability.service"} {
		if slices.Contains(lists["After"], u) {
			t.Errorf("a boot waits for %s: it belongs to picket-resources.target", u)
		}
	}
	for k := range directives {
		if strings.HasPrefix(k, "Private") || strings.HasPrefix(k, "Protect") || strings.HasPrefix(k, "Read") || strings.HasPrefix(k, "Inaccessible") ||
			strings.HasPrefix(k, "Bind") || strings.HasPrefix(k, "Root") || strings.HasPrefix(k, "Mount") || k == "TemporaryFileSystem" || k == "DynamicUser" {
			t.Errorf("%s gives the daemon a mount table of its own", k)
		}
		if strings.HasPrefix(k, "Device") || strings.HasPrefix(k, "IPAddress") {
			t.Errorf("%s holds for the whole control group, in which services from before an upgrade are", k)
		}
	}
}

// TestLauncherUnit: what is set there, agents inherit. They are run as root, and need what root may.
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
