package config

import (
	"encoding/binary"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

func encodeUTF16(s string, order binary.AppendByteOrder) []byte {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return b
}

// TestFileEncodings checks that a file has the same meaning in every encoding and line ending that editors
// produce, and that its text is stored as UTF-8.
func TestFileEncodings(t *testing.T) {
	text := fillTemplate("resource", "# \u00fcber den Dienst \u2013 \u201eweb\u201c\n"+vipEntry)
	want, _ := parseValid(t, text)
	dos := strings.ReplaceAll(text, "\n", "\r\n")
	for name, data := range map[string][]byte{
		"mark": []byte("\ufeff" + text), "Windows": []byte("\ufeff" + dos),
		"UTF-16LE": encodeUTF16("\ufeff"+dos, binary.LittleEndian), "UTF-16BE": encodeUTF16("\ufeff"+text, binary.BigEndian),
	} {
		c, err := ParseCluster("c.yaml", data)
		if err != nil || c.Config.Source != text {
			t.Errorf("%s: %v\n%q", name, err, c.Config.Source)
		}
		if c.Config.Source = ""; !reflect.DeepEqual(c.Config, want) {
			t.Errorf("%s: %+v", name, c.Config)
		}
	}
	parseValid(t, strings.Replace(text, "\u00fc", "\xfc", 1)) // An invalid byte in a comment is harmless.
	good, err := os.ReadFile("testdata/node/good.yaml")
	if err != nil {
		t.Fatal(err)
	}
	n, err1 := ParseNode("node.yaml", good)
	m, err2 := ParseNode("node.yaml",
		encodeUTF16("\ufeff"+strings.ReplaceAll(string(good), "\n", "\r\n"), binary.LittleEndian))
	if err1 != nil || err2 != nil || !reflect.DeepEqual(n, m) {
		t.Errorf("the node configuration parses differently in UTF-16: errors %v, %v\n%+v\n%+v", err1, err2, n, m)
	}
}

// TestUnambiguousSpellingsAreAccepted checks that text with only one possible meaning is accepted.
func TestUnambiguousSpellingsAreAccepted(t *testing.T) {
	const disk = "- filesystem: /data\n  device: /dev/vdb\n  type: ext4"
	for _, c := range []struct{ place, typed, same, told string }{
		{"resource", "- ip: 192.168.60.200/255.255.255.0\n  interface: eth0", vipEntry, ""},
		{"resource", "- ip: 192.168.60.200 255.255.255.0\n  interface: eth0", vipEntry, ""},
		{"resource", "- ip: '[fd00:60::200]/64'\n  interface: eth0", "- ip: fd00:60::200/64\n  interface: eth0", ""},
		{"resource", "- ip:\t192.168.60.200/24\t\n  interface:\teth0", vipEntry, ""},
		{"resource", strings.Replace(disk, "/data", "/data/", 1), disk, ""},
		{
			"resource", "- filesystem: /data\n  device: nas:/export/\n  type: nfs",
			"- filesystem: /data\n  device: nas:/export\n  type: nfs", "",
		},
		{"resource", "- systemd: nginx", "- systemd: nginx.service", ""},
		{"resource", "- systemd: php8.2-fpm", "- systemd: php8.2-fpm.service", ""},
		{"resource", "- ocf: ocf::heartbeat:apache", "- ocf: heartbeat:apache", ""},
		{
			"resource", "- script: /etc/ha.d/resource.d/drbddisk\n  args: r0",
			"- script: /etc/ha.d/resource.d/drbddisk\n  args: [r0]", "",
		},
		{"node", "fence: {watchdog: {}}", "fence:\n  - watchdog: {}", ""},
		{"group", "failback: \"true\"", "failback: true", ""},
		{
			"top", "connectivity: {ping: 192.168.60.1 192.168.60.2}",
			"connectivity: {ping: [192.168.60.1, 192.168.60.2]}", "",
		},
		{"top", "connectivity: {ping: ['[fd00::1]']}", "connectivity: {ping: ['fd00::1']}", ""},
		// The values of "params" and "args" may contain any character.
		{"resource", "- ocf: heartbeat:MailTo\n  params:\n    subject: \u201cdown\u201d", "- ocf: heartbeat:MailTo\n  params: {subject: \"\\u201cdown\\u201d\"}",
			`:17:20: the line contains the typographic character U+201C, which becomes part of the value`},
		{
			"resource", "- ocf: heartbeat:MailTo\n  params:\n    subject: Caf\u00e9 \u2013 it\u2019s down\uff0ctoo",
			"- ocf: heartbeat:MailTo\n  params: {subject: \"Caf\\u00e9 \\u2013 it\\u2019s down\\uff0ctoo\"}", "",
		},
		{"group", "checks: [{tcp: '127.0.0.1:80', expect: it\u2019s}]  # picket: literal", `checks: [{tcp: '127.0.0.1:80', expect: "it\u2019s"}]`, ""},
	} {
		t.Run(c.typed, func(t *testing.T) {
			got, warnings := parseValid(t, fillTemplate(c.place, c.typed))
			want, base := parseValid(t, fillTemplate(c.place, c.same))
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v\nwant %+v", got, want)
			}
			if all := strings.Join(warnings, "\n"); !strings.Contains(all, c.told) ||
				c.told == "" && len(warnings) != len(base) {
				t.Errorf("told %q, want %q", all, c.told)
			}
		})
	}
	for _, list := range []string{"node1 node2", "node1, node2", "[node1 node2]", "\n    - node1\n    - node2"} {
		text := strings.Replace(fillTemplate("group", "failback: true"), "[node1, node2]", list, 1)
		if got, _ := parseValid(t, text); len(got.Groups[0].Nodes) != 2 {
			t.Errorf("%s: %+v", list, got.Groups[0])
		}
	}
}

// TestUnreadableFiles checks that a file which cannot be read as it is gets one message with its line and its cause.
func TestUnreadableFiles(t *testing.T) {
	text := fillTemplate("resource", vipEntry)
	edit := func(old, with string) string { return strings.Replace(text, old, with, 1) }
	for file, want := range map[string]string{
		edit("eth0", "\xfc0"):                              "c.yaml:16:20: the line contains bytes that are not valid UTF-8",
		edit("eth0", "\u201ceth0\u201d"):                   "c.yaml:16:20: the line contains the typographic character U+201C",
		edit(": eth0", "\uff1aeth0"):                       "c.yaml:16:18: the line contains the typographic character U+FF1A",
		edit(" eth0", "\u00a0eth0"):                        "c.yaml:16:19: the line contains the invisible character U+00A0",
		edit("eth0", "eth0\vdad: off"):                     "c.yaml:16:24: the line contains the control character U+000B",
		edit("        interface", "\tinterface"):           "c.yaml:16:1: not valid YAML: a tab is used for indentation",
		edit("-H ", "-H\t"):                                "c.yaml:6:19: a tab is part of a key or value",
		edit("-f /etc/picket/node1.bmc", "\u2013P canary"): "c.yaml:6:56: the line contains the typographic character U+2013",
		edit("eth0", `"eth0`):                              "c.yaml:16:20: not valid YAML: found unexpected end of stream",
		edit("node2]", "node2"):                            "c.yaml:11:12: not valid YAML: did not find expected ',' or ']'",
		edit("interface:", "interface"):                    "c.yaml:16:9: not valid YAML: could not find expected ':'",
		edit("eth0", "! eth0"):                             "c.yaml:16:20: YAML tags (!) are not supported",
		strings.ReplaceAll(text, "\n", "\r"):               "c.yaml:1:14: the line contains a carriage return without a line feed",
		string(encodeUTF16(text, binary.LittleEndian)):     "c.yaml:1:2: the line contains a NUL byte",
		"```yaml\n" + text + "```\n":                       "c.yaml:1:1: not valid YAML",
		fillTemplate("resource", "- ocf: heartbeat:MailTo\n  params:\n    subject\uff1a down"): "c.yaml:17:18: the line contains the typographic character U+FF1A",
	} {
		_, err := ParseCluster("c.yaml", []byte(file))
		all, ok := errors.AsType[*Errors](err)
		if !ok || len(all.Diags) != 1 || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
