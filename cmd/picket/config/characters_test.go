package config

import (
	"encoding/binary"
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
		"mark": []byte("\ufeff" + text), "Windows": []byte("\ufeff" + dos), "old Mac": []byte(strings.ReplaceAll(text, "\n", "\r")),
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
	if c, err := ParseCluster("c.yaml", []byte("```yaml\n"+text+"```\n")); err != nil ||
		c.Config.Source != "\n"+text+"\n" {
		t.Errorf("the Markdown code fence was not stripped: error %v\n%s", err, c.Config.Source)
	}
	page, err := ParseCluster("c.yaml", []byte(strings.Replace(text, "\u00fc", "\xfc", 1)))
	if err != nil || len(page.Warnings) == 0 ||
		!strings.Contains(strings.Join(page.Warnings, "\n"), "in a comment, the byte 0xFC is not valid UTF-8") {
		t.Errorf("invalid UTF-8 in a comment: got error %v, warnings %q; want only a warning about byte 0xFC", err, page.Warnings)
	}
	if _, err := ParseCluster("c.yaml", []byte(strings.Replace(text, "eth0", "\xfc0", 1))); err == nil ||
		!strings.HasPrefix(err.Error(), "c.yaml:17:20: the byte 0xFC") {
		t.Errorf("invalid UTF-8 in a value: got error %v, want an error about byte 0xFC at c.yaml:17:20", err)
	}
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

// TestUnambiguousSpellingsAreAccepted checks that text with only one possible meaning is accepted, with a
// warning if it contains typographic characters.
func TestUnambiguousSpellingsAreAccepted(t *testing.T) {
	const disk = "- filesystem: /data\n  device: /dev/vdb\n  type: ext4"
	for _, c := range []struct{ place, typed, same, told string }{
		{
			"resource", "-\u00a0ip:\u00a0192.168.60.200/24\n\u00a0\u00a0interface: eth0", vipEntry,
			"a no-break space (U+00A0) was read as a space, 4 times",
		},
		{"resource", "- ip\uff1a192.168.60.200/24\n  interface\uff1a eth0", vipEntry, "(U+FF1A) was read as :, 2 times"},
		{
			"resource", "\u2013 ip: 192.168.60.200/24\n  interface: \u201ceth0\u201d", vipEntry,
			"an en dash (U+2013) was read as -",
		},
		{
			"resource", "- ip: 192.168.60.200/\uff12\uff14\n  interface: \u201aeth0\u2018", vipEntry,
			"a full-width character (U+FF12) was read as 2",
		},
		{
			"resource", "- {ip: 192.168.60.200/24\uff0cinterface: eth0\uff5d", vipEntry,
			"a full-width character (U+FF0C) was read as ,",
		},
		{
			"resource", "- ip: 192.168.60.200/24\u200b\n  interface: eth0\u00a0", vipEntry,
			"a zero-width space (U+200B) was ignored",
		},
		{"resource", "- ip: fd00\uff1a60\uff1a\uff1a200/64\n  interface: eth0", "- ip: fd00:60::200/64\n  interface: eth0", "was read as :"},
		{"group", "start\u200b_timeout: 30s", "start_timeout: 30s", "was ignored"},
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
			`:17:20: a typographic quote (U+201C) was left unchanged; write " if that is what you meant, or enclose the whole value in ASCII quotes`},
		{
			"resource", "- script: /etc/ha.d/resource.d/x\n  args: [a\uff0cb]",
			"- script: /etc/ha.d/resource.d/x\n  args: [\"a\\uff0cb\"]",
			":16:17: a full-width character (U+FF0C) was left unchanged; write , if",
		},
		{
			"resource", "- ocf: heartbeat:MailTo\n  params:\n    subject: Caf\u00e9 \u2013 it\u2019s down\uff0ctoo",
			"- ocf: heartbeat:MailTo\n  params: {subject: \"Caf\\u00e9 \\u2013 it\\u2019s down\\uff0ctoo\"}", "",
		},
		{
			"resource",
			"- ocf: heartbeat:MailTo\n  params: {subject: '\u201cdown\u201d'}\n  monitor:\u00a0{interval: 9s}",
			"- ocf: heartbeat:MailTo\n  params: {subject: \"\\u201cdown\\u201d\"}\n  monitor: {interval: 9s}",
			"a no-break space",
		},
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
	text := strings.Replace(fillTemplate("group", "failback: true"), "[node1, node2]", "[node1\uff0cnode2]", 1)
	if got, _ := parseValid(t, text); len(got.Groups[0].Nodes) != 2 {
		t.Errorf("%+v", got.Groups[0])
	}
	for _, list := range []string{"node1 node2", "node1, node2", "[node1 node2]", "\n    - node1\n    - node2"} {
		text := strings.Replace(fillTemplate("group", "failback: true"), "[node1, node2]", list, 1)
		if got, _ := parseValid(t, text); len(got.Groups[0].Nodes) != 2 {
			t.Errorf("%s: %+v", list, got.Groups[0])
		}
	}
}

// TestAmbiguousCharactersAreRejected checks that a character with two possible meanings is rejected with its
// name, its position and a fix.
func TestAmbiguousCharactersAreRejected(t *testing.T) {
	for _, c := range []struct{ place, typed, says string }{
		{
			"resource", "- ocf: heartbeat:MailTo\n  params:\n    subject\uff1a down",
			":17:18: a full-width character (U+FF1A) follows a key; write : if that is what you meant",
		},
		{
			"resource", "- ip: 192.168.60.200/24\n\u3000\u3000interface: eth0",
			":16:1: the line is indented with an ideographic space (U+3000); indent with",
		},
		{
			"resource", "- ip: 192.168.60.200/24\n  interface: eth0\vdad: off",
			":16:24: the line contains a control character (U+000B); replace it with a line break",
		},
		{
			"node", "fence:\n  - ipmitool: -I lanplus -H 10.20.30.102 -U a -P \u201ccanary\u201d -C 3",
			`:9:54: the password contains a typographic quote (U+201C), which may have been pasted by mistake; retype it ` +
				`with " if that is what you meant, or store it in a file with mode 0600 and use -f FILE`,
		},
		{
			"node", "fence:\n  - ipmitool: \u201c-I lanplus -H 10.20.30.102 -U a \u2013P canary\u201d",
			":9:61: the password contains a typographic quote",
		},
		{
			"node", "fence:\n  - ipmitool: -I lanplus -H 10.20.30.102 -U a -P can\u2013ary",
			":9:57: the password contains an en dash",
		},
	} {
		_, err := ParseCluster("c.yaml", []byte(fillTemplate(c.place, c.typed)))
		if err == nil || !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), "canary") ||
			strings.Contains(err.Error(), "ary -C") {
			t.Errorf("%s: %v", c.typed, err)
		}
	}
}

// TestTabs checks that tab indentation is accepted only if the file's meaning does not depend on the tab width.
func TestTabs(t *testing.T) {
	const blanks = "cluster: prod\nnodes:\n  node1:\n    fence:\n      - watchdog: {}\ngroups:\n  web:\n    nodes: [node1]\n    resources:\n      - ip: 10.0.0.1/24\n        interface: eth0\n"
	want, base := parseValid(t, blanks)
	for name, text := range map[string]string{
		"all":   "cluster: prod\nnodes:\n\tnode1:\n\t\tfence:\n\t\t\t- watchdog: {}\ngroups:\n\tweb:\n\t\tnodes: [node1]\n\t\tresources:\n\t\t\t- ip: 10.0.0.1/24\n\t\t\t  interface: eth0\n",
		"one":   strings.Replace(blanks, "- ip", "-\tip", 1),
		"mixed": strings.NewReplacer("    nodes:", "\tnodes:", "    resources:\n", "\tresources:\n").Replace(blanks),
	} {
		got, warnings := parseValid(t, text)
		if !reflect.DeepEqual(got, want) || len(warnings) != len(base)+1 {
			t.Errorf("%s: %+v, told %q", name, got, warnings)
		}
	}
	_, err := ParseCluster("c.yaml", []byte("cluster: prod\nnodes:\n  node1:\n\tfoo: 1\n"))
	if err == nil ||
		!strings.HasPrefix(err.Error(), "c.yaml:4:1: a tab is used for indentation, which YAML forbids; indent with") {
		t.Errorf("ambiguous tab indentation: got error %v, want an error about the tab at c.yaml:4:1", err)
	}
}
