package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	checkedVIP     = "{ip: 192.168.60.200/24, interface: eth0}"
	checkedService = checkedVIP + ", {systemd: db}, {systemd: web}"
)

// checkedGroup returns a file whose group has the given resources and checks. The checks come first, because they must
// not depend on the order of the keys.
func checkedGroup(resources string, checks ...string) string {
	return specimenNodes + "groups:\n  web:\n    nodes: [node1, node2]\n    checks:\n      - " + strings.Join(checks, "\n      - ") +
		"\n    resources: [" + resources + "]\n"
}

func TestChecksBecomeResources(t *testing.T) {
	for _, tc := range []struct{ resources, check, want string }{
		{checkedService, "http: http://[::1]:8080/health/?full=1", "3 http:web:[::1]:8080/health  [systemd:db.service systemd:web.service]"},
		{checkedService, "{tcp: 'localhost:80', service: web, name: port}", "3 tcp:web:port  [systemd:web.service]"},
		{checkedService, "{command: [/usr/bin/ok, -q], precondition: true}", "0 command:web:ok move []"},
		{checkedService, "{command: A=canary ok, on_fail: stop}", "3 command:web:sh stop [systemd:db.service systemd:web.service]"},
		{checkedService, "{command: ok, clone: true}", "3 command:web:ok  []"},
		{checkedVIP, "tcp: 127.0.0.1:80", "1 tcp:web:127.0.0.1:80 move []"},
		{checkedVIP + ", {systemd: web, clone: true}", "tcp: 127.0.0.1:80", "2 tcp:web:127.0.0.1:80 move []"},
		{"{postgresql: 15/main, min_standbys: 0}, " + checkedVIP, "tcp: 127.0.0.1:80", "2 tcp:web:127.0.0.1:80  [postgresql:15/main]"},
		{"{postgresql: 15/main, min_standbys: 0}, " + checkedVIP + ", {pgbouncer: [192.168.60.50], databases: [shop], password_file: /etc/p, ca: /etc/ca}", "tcp: 127.0.0.1:80",
			"3 tcp:web:127.0.0.1:80  [postgresql:15/main]"},
		{"{drbd: r0}, {systemd: db}", "tcp: 127.0.0.1:80", "2 tcp:web:127.0.0.1:80  [systemd:db.service]"},
		{"{drbd: r0}, {systemd: db}", "{tcp: '127.0.0.1:80', precondition: true}", "0 tcp:web:127.0.0.1:80 move []"},
	} {
		c, err := ParseCluster("c.yaml", []byte(checkedGroup(tc.resources, tc.check)))
		if err != nil {
			t.Errorf("%s: %v", tc.check, err)
			continue
		}
		list := c.Config.Groups[0].Resources
		i := slices.IndexFunc(list, state.ResourceConfig.IsCheck)
		if got := fmt.Sprintf("%d %s %s %v", i, list[i].ID, list[i].OnFail, list[i].Check.Services); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.check, got, tc.want)
		}
		if format, _ := state.RequiredFormat(&c.Config); format != 9 && !slices.ContainsFunc(list, state.ResourceConfig.PausesClients) {
			t.Errorf("%s: requires format %d, which nodes without checks support", tc.check, format)
		}
		if slices.ContainsFunc(c.Warnings, func(w string) bool { return strings.Contains(w, string(list[i].ID)) }) {
			t.Errorf("%s: %v", tc.check, c.Warnings)
		}
	}
}

func TestChecksNeedNoFencing(t *testing.T) {
	for _, text := range []string{
		checkedGroup(checkedVIP, "tcp: 127.0.0.1:80", "{command: ok, precondition: true}") + "    proof: expiry\n    parallel: true\n",
		checkedGroup("{systemd: web, clone: true}", "tcp: 127.0.0.1:80"),
	} {
		c, err := ParseCluster("c.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		g := c.Config.Groups[0]
		if g.Proof().NeedsFencing() || slices.ContainsFunc(g.Resources, state.ResourceConfig.NeedsDrain) {
			t.Errorf("the group needs fencing or a drain time:\n%s", text)
		}
	}
}

func TestCheckSendsLineBreaks(t *testing.T) {
	c, err := ParseCluster("c.yaml", []byte(checkedGroup(checkedVIP, `{tcp: "[::1]:6379", send: "PING\r\n"}`)))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(c.Config.Groups[0].Resources[1].Other.Options), `{"tcp":"[::1]:6379","send":"PING\r\n"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Each mistake causes one error, on the line of the check, which has a fix and shows no secret.
func TestCheckMistakes(t *testing.T) {
	const web = "http: 'https://127.0.0.1/', "
	for _, keys := range []string{
		"http: localhost/health", "http: 'http://a:canary@h/'", "http: 'http://h/?token=canary123'", "http: 'http://h:99999/'", "http: 'http://::1/'",
		"http: 'http://127.0.0.256/'", "http: 'http://h/', ca_file: /a, insecure: true", "tcp: 80", "tcp: localhost", "tcp: 'h:0'", "tcp: '::1:80'",
		"tcp: 'h:1', status: 200", "tcp: 'h:1', command: ok", "command: []", "command: ' '", "command: [ok -q]", "command: ok, user: 'a b'",
		"interval: 1s", web + "status: 600", web + "status: 299-200", web + "status: []", web + "expect_regex: '(a'", web + "expect: ''",
		web + "method: HEAD, expect: a", web + "method: 'G T'", web + "headers: {X-Api-Key: canary}", web + "headers: {Cookie: canary}",
		web + "headers: {host: a, Host: b}", web + "headers: {Host: 'a b'}", web + "headers: {A: {file: relative}}", web + "user: a",
		web + "key_file: /a", web + "ca_file: /a, insecure: true", web + "service: mail", web + "precondition: true, service: web",
		web + "precondition: true, on_fail: restart", web + "clone: true, on_fail: move", web + "rise: 10, start_timeout: 10s",
		"tcp: '192.168.60.200:80', precondition: true", "http: 'http://192.168.60.200/a', clone: true",
		web + "headers: {X-Auth-Key: canary}", web + "user: 'a:canary'", "command: [redis-cli, -a, canary], user: 'a b'",
	} {
		_, err := ParseCluster("c.yaml", []byte(checkedGroup(checkedService, "{"+keys+"}")))
		if text := fmt.Sprint(err); strings.Count(text, "c.yaml:") != 1 || !strings.Contains(text, "c.yaml:7:") || !strings.Contains(text, "; ") ||
			strings.Contains(text, "canary") {
			t.Errorf("%s: %v", keys, err)
		}
	}
	if _, err := ParseCluster("c.yaml", []byte(checkedGroup(checkedService, "command: ok a", "command: ok b"))); err == nil {
		t.Error("two checks have the same name")
	}
	if _, err := ParseCluster("c.yaml", []byte(checkedGroup("{tcp: 'h:1'}", "command: ok"))); err == nil {
		t.Error("a check is accepted as a resource")
	}
}

// The advice for a check that is written as other programs expect it must lead to a valid file.
func TestCheckAdvice(t *testing.T) {
	valid := checkedGroup(checkedVIP, `tcp: "[::1]:80"`, "http: http://h/")
	for _, x := range [][2]string{{"checks", "health_check"}, {`"[::1]:80"`, "[::1]:80"}, {"http", "url"}} {
		_, err := ParseCluster("c.yaml", []byte(strings.Replace(valid, x[0], x[1], 1)))
		if _, fix, _ := strings.Cut(strings.ReplaceAll(fmt.Sprint(err), "'", ""), "; write "); !strings.HasPrefix(fix, x[0]) {
			t.Errorf("%s: %v", x[1], err)
		}
	}
}

// Advice must not send a key of a check to another part of the file, or suggest an address that is then rejected.
func TestCheckAdviceStaysValid(t *testing.T) {
	files := []string{groupWithClientCheck("{tcp: 80}"), groupWithClientCheck("{tcp: h}"), groupWithClientCheck("{http: h}"),
		groupWithClientCheck("{tcp: 'h:1', name: a}")}
	for _, key := range []string{"port", "host", "type", "args", "password", "status"} {
		files = append(files, checkedGroup(checkedVIP, "{tcp: 'h:1', "+key+": 1}"), groupWithClientCheck("{tcp: 'h:1', "+key+": 1}"))
	}
	for _, text := range files {
		_, err := ParseCluster("c.yaml", []byte(text))
		if err == nil || slices.ContainsFunc([]string{"indent", "separate entry", "127.0.0.1", "::1"}, func(s string) bool { return strings.Contains(err.Error(), s) }) {
			t.Errorf("got %v", err)
		}
	}
}

// A password in a check is refused, and is known to the support bundle.
func TestPasswordsInChecks(t *testing.T) {
	for _, check := range []string{`{tcp: 'h:1', send: "AUTH canary\r\n"}`, "command: [redis-cli, -a, canary]", "command: mysql -pcanary", "command: curl -u a:canary h"} {
		text := checkedGroup(checkedVIP, check)
		err, found := parseClusterText(text), FindSecrets(text).Values
		if err == nil || !strings.Contains(err.Error(), "{file: /etc/picket/web.secret}") || strings.Contains(err.Error(), "canary") || len(found) == 0 || found[0].Text != "canary" {
			t.Errorf("%s: %v, and the secrets %v", check, err, found)
		}
	}
}

// The group's start must leave time for a probe that takes as long as its timeout allows.
func TestStartTimeoutAllowsForChecks(t *testing.T) {
	for _, text := range []string{
		checkedGroup(checkedVIP, "{command: ok, timeout: 2m}"),
		checkedGroup("{systemd: web, start_timeout: 1m}", "{command: ok, start_timeout: 1m}") + "    parallel: true\n",
	} {
		if c, err := ParseCluster("c.yaml", []byte(text)); err != nil || c.Config.Groups[0].StartTimeout < 2*time.Minute {
			t.Errorf("the start timeout is too short (%v):\n%s", err, text)
		}
	}
}

func TestCheckWarnings(t *testing.T) {
	for check, want := range map[string]string{"command: ./ok -q": "relative path", "{http: 'http://h/', expect: 200}": "'status'"} {
		if c, err := ParseCluster("c.yaml", []byte(checkedGroup(checkedVIP, check))); err != nil || !strings.Contains(strings.Join(c.Warnings, "\n"), want) {
			t.Errorf("%s: %v, and the warnings %q", check, err, c.Warnings)
		}
	}
}
