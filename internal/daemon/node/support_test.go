//go:build integration

package node

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	exam "github.com/picket-ha/picket/cmd/picket/doctor"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/smtptest"
	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/plaintext"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/ocf"
)

// supportBundle creates a support bundle on the machine and returns its files by name.
func (m *testMachine) supportBundle(t *testing.T) map[string][]byte {
	t.Helper()
	var buf bytes.Buffer
	if _, err := exam.WriteSupportBundle(t.Context(), exam.Options{Paths: m.paths, Version: Version}, &buf); err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(&buf)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]byte{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Mode != 0o600 || h.Size > 5<<20 {
			t.Errorf("%s has mode %o and %d bytes, want mode 600 and at most 5 MiB", h.Name, h.Mode, h.Size)
		}
		if out[strings.TrimPrefix(h.Name, "picket-support/")], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}

// exposure specifies where users other than root may see a canary.
type exposure int

const (
	exposedToNobody   exposure = iota // never shown
	exposedInConfig                   // written in a stored cluster configuration, and shown only to root as part of it
	exposedAsArgument                 // an argument that cannot be recognized, which is shown only as part of the configuration
)

// canary is a secret that the test plants and later searches for.
type canary struct {
	location, text string
	exposure
}

// encodings returns the forms in which a careless program might print the canary.
func (c canary) encodings() []string {
	inJSON, _ := json.Marshal(c.text)
	std := base64.StdEncoding.EncodeToString
	return []string{c.text, strings.Trim(string(inJSON), `"`), strconv.Quote(c.text), url.QueryEscape(c.text), url.PathEscape(c.text),
		html.EscapeString(c.text), hex.EncodeToString([]byte(c.text)), std([]byte(c.text)), std([]byte(c.text + "\n")),
		std([]byte("admin:" + c.text)), std([]byte("picket:" + c.text)), std([]byte("\x00picket\x00" + c.text))}
}

// randomPartPattern matches the random parts of a canary, which no escaping changes.
var randomPartPattern = regexp.MustCompile(`[A-Z2-7]{7,}`)

func (c canary) appearsIn(text []byte) bool {
	has := func(s string) bool { return bytes.Contains(text, []byte(s)) }
	return slices.ContainsFunc(c.encodings(), has) || slices.ContainsFunc(randomPartPattern.FindAllString(c.text, -1), has)
}

// mayAppearIn reports whether the named output may show the canary.
func (c canary) mayAppearIn(output string) bool {
	return c.exposure != exposedToNobody && output == "config" || c.exposure == exposedAsArgument && (output == "config show" || output == "the web UI's configuration")
}

// canarySubjects lists the groups and nodes whose explanations are searched.
var canarySubjects = []string{"db", "app", "files", "plain", "leader", "checked", "disk", "node1"}

// applyAsOlderVersion activates a configuration that this version would refuse as a new file.
func (tc *testCluster) applyAsOlderVersion(text string) {
	tc.t.Helper()
	c, err := config.ParseStoredCluster("test.yaml", []byte(text))
	if err != nil {
		tc.t.Fatal(err)
	}
	member := tc.waitForLeader().runningNode().cluster
	s := member.State()
	set := state.ConfigSet{Base: s.Revision, Config: c.Config, Operator: "root", Summary: s.DescribeChanges(&c.Config)}
	if _, err := member.Propose(timeoutContext(tc.t, waitTimeout), set); err != nil {
		tc.t.Fatal(err)
	}
}

// readWebUI logs in at page, and returns its configuration and all the other data that it shows.
func readWebUI(t *testing.T, tc *testCluster, page string) (configuration, rest string) {
	t.Helper()
	token := tc.waitForLeader().mustOperate(control.Operation{Kind: operate.WebToken, For: time.Hour}).Token
	v := newTestBrowser(t, tc.machines[0])
	eventually(t, waitTimeout, "the login is taken", func() bool { return v.login(page+"/", token) == http.StatusOK })
	get := func(path string) (text string) {
		eventually(t, waitTimeout, path+" is answered", func() bool {
			var code int
			code, text = v.get(page + "/v1/" + path)
			return code == http.StatusOK
		})
		return text
	}
	rest = get("status") + get("events") + get("alerts") + get("history")
	for _, subject := range canarySubjects {
		rest += get("why?subject=" + subject)
	}
	return get("config-masked"), rest
}

// canarySet creates canaries and keeps a list of them.
type canarySet struct {
	t    *testing.T
	dir  string
	list []canary
	// received collects the bodies that webhooks receive.
	received *testlog.Log
}

func (a *canarySet) add(place, text string, e exposure) string {
	a.list = append(a.list, canary{place, text, e})
	return text
}

// plainCanary returns a new canary that never needs quoting.
func (a *canarySet) plainCanary(place string, e exposure) string {
	return a.add(place, rand.Text()[:19]+"x", e)
}

// specialCharCanary returns a new canary that every encoding changes.
func (a *canarySet) specialCharCanary(place string, e exposure) string {
	return a.add(place, rand.Text()[:7]+`"&/<+\`+rand.Text()[:7], e)
}

func (a *canarySet) writeFile(path, text string, mode os.FileMode) string {
	a.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// setenv sets an environment variable for the rest of the process, in which TestSupport runs alone. T.Setenv is
// not available to a parallel test.
func (a *canarySet) setenv(key, value string) {
	a.t.Helper()
	if err := os.Setenv(key, value); err != nil {
		a.t.Fatal(err)
	}
}

// secretFile writes text to a new file and returns its path. Neither the file's name nor its location, away
// from the node configuration, suggests that it holds a secret.
func (a *canarySet) secretFile(text string) string {
	return a.writeFile(filepath.Join(a.dir, fmt.Sprint("f", len(a.list))), text, 0o600)
}

func (a *canarySet) privateKeyCanary(place string) string {
	return "-----BEGIN OPENSSH PRIVATE KEY-----\n" + a.plainCanary(place, exposedToNobody) + "\n-----END OPENSSH PRIVATE KEY-----\n"
}

// leakyAgentScript is an agent that fails and prints everything that it was given. It uses printf, because the
// echo of dash would interpret a backslash followed by a digit.
const leakyAgentScript = `#!/bin/sh
for action; do :; done
case $action in
meta-data) echo '<resource-agent name="Talker"><parameters/><actions><action name="start"/><action name="stop"/><action name="monitor"/></actions></resource-agent>'; exit 0;;
monitor) exit 7;;
status) echo stopped; exit 3;;
stop|validate-all) exit 0;;
esac
printf '%s\n' "error: talker has $(printf %s "$OCF_RESKEY_login$login" | base64) $OCF_RESKEY_login$login $OCF_RESKEY_community $OCF_RESKEY_options $CRM_alert_recipient ${2#*=} $*" >&2
exit 1
`

// clusterFile returns a cluster configuration with a canary in every setting that can contain or refer to a
// secret. Nothing listens at the addresses of node4's fence devices.
func (a *canarySet) clusterFile(tc *testCluster) string {
	t := a.t
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/accept" {
			fmt.Fprintf(a.received, "%s\n", body)
			return
		}
		head, _ := httputil.DumpRequest(r, false)
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "echo %s %q", regexp.MustCompile(`"routing_key":"\w*"`).Find(body), head)
	}))
	t.Cleanup(echo.Close)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	mail, password := &smtptest.Server{}, a.specialCharCanary("mail password_file", exposedToNobody)
	mail.RejectRecipients("550 no relay for " + base64.StdEncoding.EncodeToString([]byte("\x00picket\x00"+password)))
	go mail.Serve(ln)
	mailFile := a.secretFile(password + "\r\n")
	for _, dir := range []string{ocf.Root, "/etc/init.d"} {
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"); err != nil {
			t.Skipf("cannot mount a tmpfs for the test's agents on %s: %v", dir, err)
		}
	}
	a.writeFile(ocf.Root+"/resource.d/test/Talker", leakyAgentScript, 0o755)
	a.writeFile("/etc/init.d/talker", leakyAgentScript, 0o755)
	a.writeFile("/etc/init.d/reader", leakyAgentScript, 0o755)
	a.writeFile("/etc/init.d/quiet", "#!/bin/sh\nfor action; do :; done\n[ $action = stop ] || { echo stopped; exit 3; }\n", 0o755)
	a.writeFile(a.dir+"/tls/clientkey.pem", a.privateKeyCanary("libvirt pkipath"), 0o600)
	basic := func(place string) string {
		return base64.StdEncoding.EncodeToString([]byte("picket:" + a.specialCharCanary(place, exposedToNobody)))
	}
	line := func(place string) string { return a.secretFile(a.specialCharCanary(place, exposedToNobody) + "\n") }
	return strings.Replace(tc.clusterFile("prod", "web"), "groups:\n", `  node4:
    fence:
      - ipmitool: -I lanplus -H 127.0.0.1 -p 1 -U admin -f `+a.secretFile(a.specialCharCanary("ipmitool -f", exposedToNobody))+`
      - ipmitool: -I lanplus -H 127.0.0.1 -p 2 -U admin -E  # or: -P `+a.plainCanary("-P in a comment", exposedInConfig)+`
      - {redfish: "https://127.0.0.1:3", user: admin, password_file: `+line("redfish password_file")+`}
      - proxmox: https://127.0.0.1:4
        token: picket@pve!fence
        token_file: `+a.secretFile("picket@pve!fence="+a.plainCanary("proxmox token_file", exposedToNobody)+"\n")+`
      - libvirt: qemu+ssh://picket@127.0.0.1:5/system?keyfile=`+a.secretFile(a.privateKeyCanary("libvirt keyfile"))+`&known_hosts=`+a.dir+`/hosts
      - libvirt: qemu+tls://127.0.0.1:6/system?pkipath=`+a.dir+`/tls
      - agent: fence_apc
        port: 1
        params: {ip: 127.0.0.1, ipport: 7, username: a, passwd_file: `+line("agent passwd_file")+`, identity_file: `+a.secretFile(a.privateKeyCanary("agent identity_file"))+`}
      - agent: fence_apc_snmp
        port: 1
        params: {ip: 127.0.0.1, ipport: 8, community_file: `+line("agent community_file")+`, snmp_priv_passwd_file: `+line("agent snmp_priv_passwd_file")+`}
groups:
`, 1) + `  db:
    nodes: [node1]
    resources:
      - ocf: test:Talker
        params:
          login: {file: ` + line("ocf {file}") + `}
          bundle: {file: ` + a.secretFile(a.plainCanary("ocf {file}, line 1", exposedToNobody)+"\n"+a.specialCharCanary("ocf {file}, line 2", exposedToNobody)+"\n") + `}
          pgpassfile: ` + a.secretFile("db:5432:*:app:"+a.plainCanary("ocf pgpassfile", exposedToNobody)+"\n") + `
          community: ` + a.plainCanary("ocf community", exposedInConfig) + `
          options: vers=3,password=` + a.plainCanary("cifs password=", exposedInConfig) + `,credentials=` + a.secretFile("username=app\npassword="+a.plainCanary("cifs credentials=", exposedToNobody)+"\n") + `,ro
          dsn: postgres://app:` + a.plainCanary("ocf URL with a login", exposedInConfig) + `@db/app
  app:
    nodes: [node1]
    resources:
      - script: /etc/init.d/talker
        style: heartbeat
        args: [--password, ` + a.plainCanary("script --password", exposedInConfig) + `, api_key=` + a.plainCanary("script api_key=", exposedInConfig) + `]
  files:
    nodes: [node1]
    resources:
      - script: /etc/init.d/reader
        style: heartbeat
        args: [{file: ` + line("script {file}") + `}, {file: ` + a.secretFile("--pin="+a.plainCanary("script {file} with an option", exposedToNobody)) + `}, from-files]
  plain:
    nodes: [node1]
    resources:
      - {script: /etc/init.d/quiet, style: heartbeat, args: ["two ` + a.plainCanary("script, an argument with a space", exposedAsArgument) + `"]}
  leader:
    nodes: [node1]
    resources:
      - {follow: /etc/init.d/quiet, args: [` + a.plainCanary("follow, an argument", exposedAsArgument) + `, {file: ` + line("follow {file}") + `}]}
  disk:
    nodes: [node1]
    resources:
      - {filesystem: /mnt/picket-test, device: /dev/picket-none, type: ext4, options: "noatime,pass=` + a.plainCanary("filesystem options", exposedInConfig) + `"}
      - systemd: picket-none.service
  checked:
    nodes: [node1]
    resources: [{systemd: picket-unchecked.service}]
    checks:
      - http: ` + echo.URL + `/health
        headers: {X-Site: {file: ` + line("check header {file}") + `}}
        user: picket
        password_file: ` + line("check password_file") + `
        clone: true
      - {tcp: "127.0.0.1:9", name: login, send: "AUTH ` + a.plainCanary("check send", exposedInConfig) + `\r\n", clone: true}
      - {command: [/nonexistent/redis-cli, -a, ` + a.plainCanary("check redis-cli -a", exposedInConfig) + `], clone: true}
      - {http: "https://127.0.0.1:9", cert_file: ` + a.dir + `/none.pem, key_file: ` + a.secretFile(a.privateKeyCanary("check key_file")) + `, clone: true}
      - {tcp: "127.0.0.1:9", clone: true}
      - {postgresql_login: "127.0.0.1:9", user: shop, password_file: ` + line("login password_file") + `, clone: true}
      - {command: [/etc/init.d/reader, {file: ` + line("check {file}") + `}], clone: true}
      - {command: [/etc/init.d/talker, --password, ` + a.plainCanary("check --password", exposedInConfig) + `], clone: true}
  copies: # these kinds take no secret in the cluster file
    nodes: [node1]
    start: false
    resources:
      - disk: /dev/picket-absent
      - drbd: picket-none
      - lvm: picket-none
      - postgresql: 99/none
      - follow: http://127.0.0.1:9/primary
      - {pgbouncer: 192.0.2.1, databases: [none], password_file: /nonexistent/pgbouncer.password, insecure: true}
# the BMC of node2: admin / ` + "\x00" + `
alerts:
  - webhook: ` + echo.URL + `/accept
  - mail: {to: ann@example.org, from: picket@example.org, server: "` + ln.Addr().String() + `", user: picket, password_file: ` + mailFile + `}
  - webhook: ` + echo.URL + `/services/T0/B0/` + a.plainCanary("webhook, its path", exposedInConfig) + `
  - webhook: ` + echo.URL + `/hook?code=` + a.plainCanary("webhook, its query", exposedInConfig) + `
  - webhook: {url: "` + echo.URL + `/` + a.add("webhook, a topic of ntfy", "t-"+rand.Text()[:9], exposedInConfig) + `", format: ntfy}
  - webhook: {format: slack, url_file: ` + a.secretFile(echo.URL+"/services/"+a.plainCanary("url_file, its path", exposedToNobody)+"\n") + `}
  - webhook: {url_file: ` + a.secretFile(echo.URL+"/hook?token="+url.QueryEscape(a.specialCharCanary("url_file, its query", exposedToNobody))+"\n") + `}
  - webhook: {url_file: ` + a.secretFile(strings.Replace(echo.URL, "//", "//"+url.UserPassword("picket", a.specialCharCanary("url_file, its login", exposedToNobody)).String()+"@", 1)) + `}
  - webhook: {url: "` + echo.URL + `/bearer", header_file: ` + a.secretFile("X-Api: Key "+a.plainCanary("header_file", exposedToNobody)+"\n") + `}
  - webhook: {url: "` + echo.URL + `/basic", header_file: ` + a.secretFile("Authorization: Basic "+basic("header_file, Basic")+"\n") + `}
  - webhook: {url: "` + echo.URL + `/v2/enqueue", format: pagerduty, routing_key_file: ` + a.secretFile(a.add("routing_key_file", rand.Text()+"012345", exposedToNobody)) + `}
  - program: ` + a.writeFile(a.dir+"/talker", leakyAgentScript, 0o755) + `
    to: ["https://app:` + a.plainCanary("program, a recipient with a login", exposedInConfig) + `@example.org/", {file: ` + line("program, a recipient in a file") + `}]
    params: {login: {file: ` + line("program {file}") + `}, passphrase: ` + a.plainCanary("program passphrase", exposedInConfig) + `}
`
}

// TestSupport plants a secret everywhere that can hold one, and has agents, alert receivers and the system
// journal echo the secrets. It then searches for each secret in a support bundle made with the daemon running,
// in one made without it, and in everything that users other than root may read.
func TestSupport(t *testing.T) {
	t.Parallel()
	needNetns(t)
	if !testns.ReexecTest(t, unix.CLONE_NEWNS|unix.CLONE_NEWNET) {
		return
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	a := &canarySet{t: t, dir: t.TempDir(), received: &testlog.Log{}}
	tc := newTestCluster(t, 3)
	file := a.clusterFile(tc)
	tc.form("prod")
	page := netip.AddrPortFrom(tc.machines[2].addr, freeport.Find(t))
	tc.machines[2].crash()
	tc.machines[2].editNodeConfig(func(c *config.Node) { c.Web = page })
	tc.machines[2].start()
	tc.waitForVoters(3)
	a.add("the BMCs' password", bmcSecret, exposedToNobody)
	tc.applyAsOlderVersion(tc.clusterFile("prod", "web") + "alerts:\n  - webhook: {url_file: " + a.secretFile("http://127.0.0.1:9/"+a.plainCanary("url_file of an older revision", exposedToNobody)) + "}\n" +
		"  - webhook: http://127.0.0.1:9/" + a.plainCanary("webhook of an older revision", exposedInConfig) + "\n" +
		"# ipmitool -I lanplus -k " + a.plainCanary("-k in an older revision", exposedInConfig) + " -y " + a.plainCanary("-y in an older revision", exposedInConfig) + "\n")
	a.plantWitnessSecret(tc)
	// These secrets are in comments that nothing marks as secret. They can be removed only together with the
	// comment, because they could not be recognized anywhere else.
	unmarked := []canary{{"a comment of the cluster file", rand.Text(), exposedInConfig}, {"a comment of node.yaml", rand.Text(), exposedToNobody},
		{"a comment of the unit", rand.Text(), exposedToNobody}}
	file = strings.Replace(file, "\x00", unmarked[0].text, 1)
	_, refusal := tc.waitForLeader().operate(control.Operation{Kind: "apply", File: "test.yaml", Text: file, Force: true})
	if !strings.Contains(fmt.Sprint(refusal), "appears to contain a secret") {
		t.Errorf("applying the file as a new one: got %v, want a refusal", refusal)
	}
	tc.applyAsOlderVersion(file)
	// With the override, the nodes examine the same resources, and the answer reports their findings.
	overridden := regexp.MustCompile(`(?m)$`).ReplaceAllString(strings.Replace(file, "/quiet", "/absent", 1), " "+plaintext.LiteralComment)
	checked, _ := json.Marshal(tc.waitForLeader().mustOperate(control.Operation{Kind: operate.ApplyCheck, Text: overridden, Force: true}))
	if !strings.Contains(string(checked), "script:/etc/init.d/absent") {
		t.Errorf("a dry run does not name the new script: %s", checked)
	}
	for _, k := range devices.All {
		if !strings.Contains(file, k.Name+": ") {
			t.Errorf("no fence device of the kind %s has a canary", k.Name)
		}
	}
	for _, k := range slices.Concat(kinds.All, kinds.Checks) {
		if !strings.Contains(file, k.Name+": ") {
			t.Errorf("no resource of the kind %s is in the file", k.Name)
		}
	}
	tc.waitForGroup("web")
	m := tc.waitForLeader()
	_, err := m.client.Operate(timeoutContext(t, time.Minute), control.Operation{Kind: "alerts-test"})
	tested := fmt.Sprint(err)
	for _, want := range []string{"no relay for", "403 Forbidden: echo", "talker has"} {
		if !strings.Contains(tested, want) {
			t.Errorf("the output of the alert test does not contain %q: %s", want, tested)
		}
	}
	eventually(t, waitTimeout, "agents and receivers have talked", func() bool {
		events := m.unprivilegedOutput(t)["events"]
		return strings.Contains(events, "vers=3") && strings.Contains(events, "api_key=") && strings.Contains(events, "*** *** from-files") &&
			strings.Contains(a.received.String(), "script:/etc/init.d/quiet") &&
			slices.ContainsFunc(tc.machines, func(x *testMachine) bool { return strings.Contains(x.logText(), "403 Forbidden: echo") })
	})
	token := strings.Split(m.mustOperate(control.Operation{Kind: "token-create"}).Token, ".")[1]
	shaped := []canary{{"a join token of another cluster", rand.Text() + "ABCDEF", exposedToNobody}, {"a strange key", rand.Text(), exposedToNobody},
		{"a web UI login token", m.mustOperate(control.Operation{Kind: operate.WebToken, For: time.Hour}).Token, exposedToNobody},
		{"a quoted -P", rand.Text()[:8] + " " + rand.Text()[:8], exposedToNobody}, {"a setting", rand.Text(), exposedToNobody}, {"a join token", token, exposedToNobody}}
	a.plantMachineSecrets(m, unmarked[1].text, unmarked[2].text)
	var journal strings.Builder
	for _, x := range tc.machines {
		journal.WriteString(x.logText())
	}
	for _, c := range a.list {
		fmt.Fprintf(&journal, "somebody says %s and\n%q\n", strings.Join(c.encodings(), " and "), c.encodings())
	}
	fmt.Fprintf(&journal, "join picket1.%s.AAAA\n-----BEGIN EC PRIVATE KEY-----\n%s\n-----END EC PRIVATE KEY-----\nhttps://10.0.0.1:6942/#%s\n"+
		"ipmitool -P %q power\npassword: %s\njoin picket1.%s.AAAA\n    7 | port: x # %s\nthe last line of the journal\n",
		shaped[0].text, shaped[1].text, shaped[2].text, shaped[3].text, shaped[4].text, shaped[5].text, unmarked[1].text)
	a.writeFile(a.dir+"/bin/journalctl", "#!/bin/sh\nexec cat "+a.writeFile(a.dir+"/journal", journal.String(), 0o600)+"\n", 0o755)
	a.setenv("PATH", a.dir+"/bin:"+os.Getenv("PATH"))
	all := slices.Concat(a.list, unmarked, shaped)

	seen := m.unprivilegedOutput(t)
	seen["the answers to apply and alerts test"] = fmt.Sprint(refusal) + string(checked) + tested
	seen["the alerts that a webhook received"] = a.received.String()
	seen["the web UI's configuration"], seen["the web UI"] = readWebUI(t, tc, "https://"+page.String())
	if seen["config show"], err = status.MaskForReaders(file); err != nil || !strings.Contains(seen["config show"], "[--password, REDACTED,") {
		t.Errorf("a reader sees this configuration: %s, %v", seen["config show"], err)
	}
	for _, x := range tc.machines {
		seen["the log of "+x.name] = x.logText()
	}
	shown := map[exposure]int{}
	for _, c := range all {
		var where []string
		for _, name := range slices.Sorted(maps.Keys(seen)) {
			if !c.appearsIn([]byte(seen[name])) {
				continue
			}
			if where = append(where, name); !c.mayAppearIn(name) {
				t.Errorf("%s shows %s", name, c.location)
			}
		}
		if shown[c.exposure]++; c.exposure != exposedToNobody && !slices.Contains(where, "config") {
			t.Errorf("%s is not in the cluster configuration", c.location)
		}
	}
	search := func(got map[string][]byte) {
		t.Helper()
		for name, data := range got {
			for _, c := range all {
				if c.exposure != exposedAsArgument && c.appearsIn(data) {
					t.Errorf("%s holds %s", name, c.location)
				}
			}
		}
	}
	got := m.supportBundle(t)
	search(got)
	checkBundle(t, got, m.passwordFile)
	if !slices.ContainsFunc(slices.Collect(maps.Values(got)), func(data []byte) bool {
		return bytes.Contains(data, []byte(`"witness": "picket:127.0.0.1:9/prod/[removed]"`))
	}) {
		t.Error("no saved decision has the redacted address of the witness")
	}
	m.crash()
	got = m.supportBundle(t)
	search(got)
	if !bytes.Contains(got["status.json.missing"], []byte("not running")) || len(got["doctor.json"]) == 0 ||
		!bytes.Contains(got["journal.txt"], []byte("the last line")) {
		t.Errorf("wrong bundle without a daemon: %d files, status.json.missing contains %s", len(got), got["status.json.missing"])
	}
	t.Logf("%d canaries: root can see %d in the cluster configuration, and other readers %d\n%s",
		len(all), shown[exposedInConfig], shown[exposedAsArgument], got["README"])
}

// plantWitnessSecret records the address of a witness server in the Raft log, from where it reaches every later
// saved decision. A cluster of three nodes never contacts the witness.
func (a *canarySet) plantWitnessSecret(tc *testCluster) {
	at := witness.Address{Host: "127.0.0.1", Port: 9, Name: "prod"}
	rand.Read(at.Server[:])
	rand.Read(at.Token[:])
	a.add("the enrolment code of the witness", strings.TrimPrefix(at.StringWithSecret(), at.String()+"/"), exposedToNobody)
	set := state.WitnessSet{Address: at.StringWithSecret(), Operator: "root"}
	if _, err := tc.waitForLeader().runningNode().cluster.Propose(timeoutContext(a.t, waitTimeout), set); err != nil {
		a.t.Fatal(err)
	}
}

// plantMachineSecrets adds the secrets of a machine: its keys, and canaries in its node configuration, its
// systemd unit and the environment.
func (a *canarySet) plantMachineSecrets(m *testMachine, nodeComment, unitComment string) {
	t, keys := a.t, filepath.Join(m.paths.StateDir, members.PKIDir)
	for _, name := range []string{pki.CAKeyFile, pki.NodeKeyFile} {
		key, err := os.ReadFile(filepath.Join(keys, name))
		if err != nil {
			t.Fatal(err)
		}
		a.add(name, strings.Split(string(key), "\n")[1], exposedToNobody)
	}
	ring, err := pki.LoadRing(keys)
	if err != nil {
		t.Fatal(err)
	}
	a.add("the key of heartbeats and of the page", string(ring.Keys[0].Secret), exposedToNobody)
	node, err := os.ReadFile(m.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	a.writeFile(m.paths.ConfigPath, string(node)+"# BMC: admin / "+nodeComment+"\n# password: "+a.plainCanary("a password in a comment of node.yaml", exposedToNobody)+"\n", 0o644)
	a.writeFile(filepath.Join(filepath.Dir(m.paths.ConfigPath), "old"), a.specialCharCanary("a file beside node.yaml that nothing names", exposedToNobody), 0o600)
	a.setenv("IPMITOOL_PASSWORD", a.specialCharCanary("the environment", exposedToNobody))
	unit := "# /etc/systemd/system/picket.service.d/bmc.conf\n[Service]\n; was " + unitComment + "\n" +
		`Environment="IPMI_PASSWORD=` + a.add("Environment= of the unit", rand.Text()[:8]+" "+rand.Text()[:8], exposedToNobody) + "\"\n" +
		"Environment=HTTPS_PROXY=http://app:" + a.plainCanary("a proxy of the unit", exposedToNobody) + "@127.0.0.1:9\n" +
		"EnvironmentFile=-" + a.secretFile("LANG=C\nIPMI_PASSWORD="+a.plainCanary("EnvironmentFile= of the unit", exposedToNobody)+"\n") + "\n"
	a.writeFile(a.dir+"/bin/systemctl", "#!/bin/sh\nexec cat "+a.writeFile(a.dir+"/unit", unit, 0o600)+"\n", 0o755)
}

// unprivilegedOutput returns every response that a member of the picket group can get from the control socket, although
// "config" is what root gets.
func (m *testMachine) unprivilegedOutput(t *testing.T) map[string]string {
	t.Helper()
	var out map[string]string
	eventually(t, waitTimeout, "all is answered", func() bool { // A busy test machine causes occasional elections.
		out = map[string]string{}
		ctx, ok := t.Context(), true
		add := func(name string) func(any, error) {
			return func(v any, err error) {
				text, jerr := json.Marshal(v)
				if raw, is := v.([]byte); is {
					text = raw
				}
				out[name], ok = out[name]+string(text), ok && err == nil && jerr == nil
			}
		}
		add("status")(m.client.Status(ctx))
		add("local")(m.client.Local(ctx))
		add("alerts")(m.client.Alerts(ctx))
		add("metrics")(m.client.Metrics(ctx))
		add("fence history")(m.client.FenceHistory(ctx))
		for _, subject := range canarySubjects {
			add("why")(m.client.Why(ctx, subject))
		}
		history, err := m.client.ConfigHistory(ctx)
		add("config history")(history, err)
		for _, h := range history {
			add("config")(m.client.Config(ctx, h.Revision))
		}
		add("events")(nil, m.client.Events(ctx, 0, false, func(e control.Event) error { add("events")(e, nil); return nil }))
		return ok
	})
	return out
}

// checkBundle checks that a support bundle is still useful after redaction.
func checkBundle(t *testing.T, got map[string][]byte, bmcFile string) {
	t.Helper()
	for name, want := range map[string]string{"status.json": `"prod"`, "events.ndjson": "talker has", "fence-history.json": "[",
		"cluster.yaml": "-U admin -f " + bmcFile, "node.yaml": "cluster_id:", "doctor.json": `"findings"`, "metrics.prom": "picket_leader ",
		"local.json": `"paths"`, "version.txt": Version, "journal.txt": "the last line of the journal", "network/address.txt": "svc0",
		"state/peers.json": `"links"`, "state/files.txt": "/raft/raft.db", "unit.txt": "bmc.conf", "README": "/pki/ca.key"} {
		if text, ok := got[name]; !ok || !bytes.Contains(text, []byte(want)) {
			t.Errorf("%s (in the bundle: %v) does not contain %q:\n%.300s", name, ok, want, text)
		}
	}
	// If a program is not installed, the bundle names it.
	if text, ok := got["network/nft.txt"]; !ok && !bytes.Contains(got["network/nft.txt.missing"], []byte("nft")) {
		t.Errorf("the bundle has neither network/nft.txt nor a note that nft is missing: %s", text)
	}
	decisions := 0
	for name, data := range got {
		if strings.Contains(name, "pki") || strings.HasSuffix(name, ".db") {
			t.Errorf("the bundle must not contain %s", name)
		}
		if strings.HasSuffix(name, ".json") && !json.Valid(data) {
			t.Errorf("%s is not valid JSON after redaction", name)
		}
		if strings.HasPrefix(name, "decisions/") {
			if _, err := plan.DecodeInput(data); err != nil {
				t.Errorf("%s cannot be replayed: %v", name, err)
			}
			decisions++
		}
	}
	if decisions == 0 {
		t.Error("the bundle contains no saved decision")
	}
	if _, err := config.ParseNode("node.yaml", got["node.yaml"]); err != nil {
		t.Errorf("node.yaml in the bundle: %v", err)
	}
}

// TestSecretHeaderRequiresHTTPS checks that a secret header over plain HTTP is also refused if the webhook's
// URL is in a file, which only the nodes can read.
func TestSecretHeaderRequiresHTTPS(t *testing.T) {
	t.Parallel()
	a, tc := &canarySet{t: t, dir: t.TempDir()}, newTestCluster(t, 1)
	tc.form("prod")
	file := tc.clusterFile("prod", "web") + "alerts:\n  - webhook: {url_file: " + a.dir + "/url, header_file: " + a.secretFile("X-Key: canary\n") + "}\n"
	for address, refused := range map[string]bool{"http://192.0.2.1/hook": true, "https://192.0.2.1/hook": false, "http://localhost:9/hook": false} {
		a.writeFile(a.dir+"/url", address+"\n", 0o600)
		_, err := tc.waitForLeader().operate(control.Operation{Kind: operate.ApplyCheck, File: "c.yaml", Text: file})
		if (err != nil) != refused || refused && !regexp.MustCompile(`c.yaml:\d+:5: on node1: its secret header is sent over unencrypted HTTP`).MatchString(err.Error()) {
			t.Errorf("%s: %v", address, err)
		}
	}
}
