package config

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/picket-ha/picket/internal/plaintext"
)

// asSavedOnWindows returns text in UTF-16 with a byte-order mark and CRLF line endings.
func asSavedOnWindows(text string) (b []byte) {
	for _, u := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return b
}

// TestUnfinishedFiles checks that a merge conflict or a template causes exactly one error, on the line marked "#!".
func TestUnfinishedFiles(t *testing.T) {
	const node = "cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\n"
	agent := func(params string) string {
		return fillTemplate("resource", "- ocf: heartbeat:anything\n  params:\n    "+params)
	}
	for _, c := range []struct {
		text       string
		isTemplate bool
	}{
		{fillTemplate("top", "<<<<<<< HEAD#!\ntiming: fast\n=======\ntiming: cautious\n>>>>>>> slower"), false},
		{fillTemplate("top", "timing: fast\n||||||| base#!\ntiming: default"), false},
		{fillTemplate("top", "timing: fast\n=======#!\ntiming: cautious"), false},
		{fillTemplate("top", "timing: {{ profile }}#!"), true},
		{fillTemplate("top", "{% if fast %}#!\ntiming: fast\n{% endif %}"), true},
		{fillTemplate("resource", "- ip: ${vip}/24#!\n  interface: eth0"), true},
		{fillTemplate("resource", "- ip: 192.168.60.200/24\n  interface: '{{nic}}'#!"), true},
		{agent("binfile: <%= @program %>#!"), true},
		{agent("binfile: ${program}#!"), true},
		{agent(`cmdline_options: "--banner \"web\" #1 {{ site }}"#!`), true},
		{fillTemplate("resource", "- script: /etc/ha.d/resource.d/web\n  args: ['room #1', '{{ site }}']#!"), true},
		{agent("binfile: /opt/${var.release}/run#!"), true},
		{agent("binfile: /bin/run\n- systemd: web-${env}#!"), true},
		{"cluster: prod\nnodes:\n  node1:\n    fence:\n      - ipmitool: -I lanplus -H bmc -U a -P '{{ canary }}'#!\n", true},
		{node + "<<<<<<< HEAD#!\nport: 1\n=======\nport: 2\n>>>>>>> x\n", false},
		{node + "links:\n  - {interface: '{{nic}}', address: 10.0.0.1}#!\n", true},
	} {
		before, after, _ := strings.Cut(c.text, "#!")
		for _, data := range [][]byte{[]byte(before + after), asSavedOnWindows(before + after)} {
			_, err := ParseCluster("c.yaml", data)
			if strings.HasPrefix(c.text, node) {
				_, err = ParseNode("c.yaml", data)
			}
			e, ok := errors.AsType[*Errors](err)
			if !ok || len(e.Diags) != 1 || e.Diags[0].Line != 1+strings.Count(before, "\n") || IsTemplateError(err) != c.isTemplate ||
				strings.Contains(e.Diags[0].Fix, "conflict") == c.isTemplate || strings.Contains(err.Error(), "canary") {
				t.Errorf("%s\ngot: %v", c.text, err)
			}
		}
	}
}

func TestTextThatOnlyResemblesATemplate(t *testing.T) {
	for _, resource := range []string{
		"# {{ ansible_managed }}\n# =======\n- {systemd: web, monitor: {interval: 1s}} # was {{ unit }}",
		"- {ocf: 'heartbeat:anything', params: {monitor_hook: \"docker inspect -f '{{.State.Running}}' web\"}}",
		"- script: /etc/ha.d/resource.d/web\n  args: ['room #1', it's] # it's not: '{{ site }}'",
		"- ocf: heartbeat:anything\n  params:\n    monitor_hook: test -e ${HA_RSCTMP}/ready",
		"- script: /etc/ha.d/resource.d/web\n  args: ['{{.State}}'] " + plaintext.LiteralComment,
	} {
		parseValid(t, fillTemplate("resource", resource))
	}
	for _, password := range []string{"a{{b<%c", "a{{b}}c " + plaintext.LiteralComment} {
		c, err := ParseCluster("c.yaml", []byte("cluster: prod\nnodes:\n  node1:\n    fence:\n      - ipmitool: -I lanplus -H bmc -U a -P "+password+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if _, files, err := ExternalizePasswords("c.yaml", c, "/etc/picket"); err != nil || files[0].Password != strings.Fields(password)[0] {
			t.Errorf("%s: %v, %v", password, files, err)
		}
	}
}

// TestFilesOfOlderVersions checks that files in use stay usable, although they would be rejected as templates now.
func TestFilesOfOlderVersions(t *testing.T) {
	stored := fillTemplate("resource", "- ocf: heartbeat:anything\n  params: {cmdline_options: '--banner {{host}}'}")
	if _, err := ParseStoredCluster("c.yaml", []byte(stored)); err != nil {
		t.Error(err)
	}
	for _, text := range []string{stored, stored + "timing: fast\n"} {
		c, err := ParseClusterUpdate("c.yaml", []byte(text), "cluster: prod\n", stored)
		if err != nil || c.Config.Source != text || !strings.Contains(strings.Join(c.Warnings, ""), plaintext.LiteralComment) {
			t.Errorf("got warnings %q and error %v, want the advice as a warning", c.Warnings, err)
		}
	}
	if _, err := ParseClusterUpdate("c.yaml", []byte(strings.Replace(stored, "host", "name", 1)), stored); !IsTemplateError(err) {
		t.Errorf("a changed line: got %v, want it rejected as a template", err)
	}

	path := filepath.Join(t.TempDir(), "node.yaml")
	for link, isValid := range map[string]bool{"{interface: '{{nic}}', address: 10.0.0.1}": true, "{interface: eth0, address: '{{ ip }}'}": false} {
		if err := os.WriteFile(path, []byte("cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\nlinks: ["+link+"]\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadNode(path); (err == nil) != isValid || IsTemplateError(err) == isValid {
			t.Errorf("%s: %v", link, err)
		}
	}
}
