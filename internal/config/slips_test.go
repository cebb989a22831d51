package config

import (
	"fmt"
	"strings"
	"testing"
)

const (
	slipHead = "cluster: prod\nnodes: [a, b, c]\n"
	slipWeb  = "  web: {nodes: [a, b], resources: [{systemd: web.service}]}\n"
	slipMail = "  mail: {nodes: [a, b], resources: [{systemd: mail.service}]}\n"
)

// TestTruncatedFile checks that a file which has lost its groups is invalid or marked, wherever it was cut off.
func TestTruncatedFile(t *testing.T) {
	const file = slipHead + "groups:\n  # the shop\n" + slipWeb
	for n := range len(file) {
		c, err := ParseCluster("f", []byte(file[:n]))
		if err == nil && c.GroupsOmitted != (len(c.Config.Groups) == 0) {
			t.Errorf("GroupsOmitted is %t for %q", c.GroupsOmitted, file[:n])
		}
	}
	for value, want := range map[string]bool{"": true, " null": true, " ~": true, " {}": false} {
		c, err := ParseStoredCluster("f", []byte(slipHead+"groups:"+value+"\n"))
		if err != nil || c.GroupsOmitted != want || strings.Contains(fmt.Sprint(c.Warnings), "has no value") != want {
			t.Errorf("groups:%s: omitted %t, warnings %q, error %v", value, c.GroupsOmitted, c.Warnings, err)
		}
	}
}

func TestAdviceKeepsBothFragments(t *testing.T) {
	for _, between := range []string{"---\ngroups:\n", "...\n---\ngroups:\n", "---\n---\ngroups:\n", "---\n# empty\n---\ngroups:\n", "...\ngroups:\n",
		"groups:\n", "group:\n", "gruops:\n"} {
		_, err := ParseCluster("f", []byte("---\n"+slipHead+"groups:\n"+slipWeb+between+slipMail))
		if err == nil || !strings.Contains(err.Error(), "merge") {
			t.Errorf("%q: got %v, want the advice to merge the fragments", between, err)
		}
	}
}

func TestCutPassword(t *testing.T) {
	const (
		ipmi  = "cluster: prod\nnodes:\n  b: {}\n  c: {}\n  a:\n    fence:\n      - ipmitool: -I lanplus -H 10.0.0.1 -U u "
		agent = "cluster: prod\nnodes:\n  b: {}\n  c: {}\n  a:\n    fence:\n      - agent: fence_vmware_soap\n        params:\n          ip: 10.0.0.1\n          username: u\n          password: "
	)
	for file, want := range map[string]bool{
		ipmi + "-P canary #canary":       true,
		ipmi + "-Pcanary  #2024":         true,
		ipmi + "-P canary # see #12":     false,
		ipmi + "-P canary#2024":          false,
		ipmi + "-P canary -C 17 #cipher": false,
		agent + "my canary #2024":        true,
		agent + "'canary #2024'":         false,
		agent + "'canary' #old":          false,
	} {
		c, err := ParseCluster("f", []byte(file+"\n"))
		got := fmt.Sprint(c.Warnings, err)
		if (err != nil) != want || strings.Contains(got, "start of a comment") != want || strings.Contains(got, "canary") {
			t.Errorf("%s\nwarnings %s, error %v", file, got, err)
		}
	}
}

// TestStoredRevisionWithIgnoredDocument checks that a revision whose end an older version has ignored can be read and restored.
func TestStoredRevisionWithIgnoredDocument(t *testing.T) {
	const file = slipHead + "groups:\n" + slipWeb + "---\n---\n" + slipMail
	stored, storedErr := ParseStoredCluster("f", []byte(file))
	restored, restoreErr := ParseClusterUpdate("f", []byte(file), file)
	if len(stored.Config.Groups) != 1 || len(restored.Config.Groups) != 1 {
		t.Errorf("got %+v (%v) and %+v (%v), want only the group web", stored.Config.Groups, storedErr, restored.Config.Groups, restoreErr)
	}
}
