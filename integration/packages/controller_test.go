//go:build integration && slow

package packages

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const ansibleDir = "../../packaging/ansible"

// nameServer is the part of the HAProxy configuration that answers each request with the host name.
const nameServer = "listen web\n bind :80\n http-request return content-type text/plain lf-string %H\n"

type variables = map[string]any

// A controller is an Ansible control node on the gateway of a fleet, which it reaches over SSH. It works in a copy of
// packaging/ansible.
type controller struct {
	*fleet
	dir, secret string
	// vars and hostVars are the variables of the inventory's group and of its hosts.
	vars     variables
	hostVars map[string]variables
	// onShutdown, if set, is called when a machine has shut down for a reboot. It returns whether the machine boots again.
	onShutdown func(name string) (boots bool)
	// onBoot, if set, is called when a machine has been powered on after that.
	onBoot func(name string)
}

// newController boots clean machines, and returns a controller with the variables of the example inventory.
func newController(t *testing.T, names ...string) *controller {
	requirePrograms(t, "ansible-playbook", "ssh", "ssh-keygen")
	c := &controller{fleet: newFleet(t, names...), dir: t.TempDir(), secret: newSecret(), hostVars: map[string]variables{}}
	if err := os.CopyFS(c.dir, os.DirFS(ansibleDir)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(c.dir, "key")).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen: %v: %s", err, out)
	}
	writeFile(t, filepath.Join(c.dir, "ansible.cfg"), `[defaults]
interpreter_python = /usr/bin/python3
local_tmp = tmp
private_key_file = key
timeout = 30
[ssh_connection]
pipelining = true
usetty = false
control_path_dir = `+c.dir+`
ssh_args = -F none -o IdentitiesOnly=yes -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=known_hosts -o ControlMaster=auto -o ControlPersist=60s -o ServerAliveInterval=5
`)
	c.vars = variables{"vault_picket_secret": c.secret, "picket_timeout": 120}
	for _, name := range names {
		c.hostVars[name] = variables{"ansible_host": fmt.Sprintf("192.168.60.1%d", c.nodes[name].number)}
		c.prepareDisk(name)
	}
	c.boot(names...)
	return c
}

func newSecret() string {
	b := make([]byte, 32)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// prepareDisk gives a clean machine the controller's SSH key and the configuration of HAProxy.
func (c *controller) prepareDisk(name string) {
	c.writeToDisk(name, "/root/.ssh/authorized_keys", readFile(c.t, filepath.Join(c.dir, "key.pub")))
	c.writeToDisk(name, "/etc/haproxy/haproxy.cfg", readFile(c.t, c.tree+"/etc/haproxy/haproxy.cfg")+nameServer)
}

// useFencing replaces the example's cluster configuration with one in which the named nodes are fenced through their BMCs.
func (c *controller) useFencing(names ...string) {
	text, passwords := "cluster: demo\nnodes:\n", variables{}
	for _, name := range names {
		text += fmt.Sprintf("  %s:\n    fence:\n      - ipmitool: -I lanplus -H 10.20.30.10%d -U %s -f /etc/picket/%[1]s.bmc\n",
			name, c.nodes[name].number, bmcUser)
		passwords[name+".bmc"] = bmcPassword
	}
	text += "groups:\n  web:\n    nodes: [" + strings.Join(names, ", ") + "]\n    resources:\n      - ip: " + virtualIP +
		"/24\n        interface: eth0\n      - systemd: haproxy.service\n"
	c.vars["picket_configuration"], c.vars["picket_password_files"] = text, passwords
}

// withPlayKeyword writes a variant of a playbook whose play has another keyword, such as "serial: 1", and returns its name.
func (c *controller) withPlayKeyword(playbook, keyword string) string {
	key, _, _ := strings.Cut(keyword, ":")
	text := regexp.MustCompile(`(?m)^  `+key+`:.*\n`).ReplaceAllString(readFile(c.t, filepath.Join(c.dir, playbook)), "")
	variant := key + "-" + playbook
	writeFile(c.t, filepath.Join(c.dir, variant), text+"  "+keyword+"\n")
	return variant
}

// A playResult is the outcome of ansible-playbook.
type playResult struct {
	err     error
	output  string
	changed map[string]int // the number of changed tasks on each host
}

// changedHosts returns the hosts on which a task reported a change, in order and separated by spaces.
func (r playResult) changedHosts() string {
	hosts := slices.Sorted(maps.Keys(r.changed))
	return strings.Join(slices.DeleteFunc(hosts, func(h string) bool { return r.changed[h] == 0 }), " ")
}

var recapLine = regexp.MustCompile(`(?m)^(\w+) +: ok=\d+ +changed=(\d+)`)

// tryPlay runs ansible-playbook. Meanwhile it acts as the firmware of the machines, and boots those that have shut down.
func (c *controller) tryPlay(args ...string) playResult {
	c.t.Helper()
	c.writeInventory()
	// The output goes to a file, because SSH master processes would keep a pipe open.
	log, err := os.Create(filepath.Join(c.dir, "output"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(c.t.Context(), "ansible-playbook", append([]string{"-i", "inventory.yml", "-i", "lab.json"}, args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, log, log
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "LC_ALL=C.UTF-8"}
	began := time.Now()
	if err := c.lan.Do(cmd.Start); err != nil {
		c.t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	r := playResult{changed: map[string]int{}}
	for running := true; running; {
		select {
		case r.err = <-done:
			running = false
		case <-time.After(20 * time.Millisecond):
		}
		c.completeReboots()
	}
	r.output = readFile(c.t, log.Name())
	for _, m := range recapLine.FindAllStringSubmatch(r.output, -1) {
		r.changed[m[1]], _ = strconv.Atoi(m[2])
	}
	c.t.Logf("ansible-playbook %s: %v, changed %v, error %v", strings.Join(args, " "), time.Since(began).Round(time.Second), r.changed, r.err)
	if strings.Contains(r.output, c.secret) || strings.Contains(r.output, bmcPassword) {
		c.t.Errorf("the output contains a secret:\n%s", r.output)
	}
	return r
}

// writeInventory writes the variables that add to those of the example inventory, or override them.
func (c *controller) writeInventory() {
	b, err := json.Marshal(variables{"picket": variables{"hosts": c.hostVars, "vars": c.vars}})
	if err != nil {
		c.t.Fatal(err)
	}
	writeFile(c.t, filepath.Join(c.dir, "lab.json"), string(b))
}

func (c *controller) completeReboots() {
	for name, n := range c.nodes {
		if !n.IsOn() || !n.hasShutDown() {
			continue
		}
		if c.onShutdown != nil && !c.onShutdown(name) {
			_ = n.PowerOff()
			continue
		}
		n.kill()
		c.start(name)
		if c.onBoot != nil {
			c.onBoot(name)
		}
	}
}

// play runs a playbook that must succeed.
func (c *controller) play(args ...string) playResult {
	c.t.Helper()
	r := c.tryPlay(args...)
	if r.err != nil || len(r.changed) == 0 || strings.Contains(r.output, "DEPRECATION WARNING") {
		c.t.Fatalf("ansible-playbook %s: %v\n%s", strings.Join(args, " "), r.err, r.output)
	}
	return r
}

// playChanging runs a playbook that must succeed, and report changes on exactly the given hosts.
func (c *controller) playChanging(hosts string, args ...string) {
	c.t.Helper()
	if r := c.play(args...); r.changedHosts() != hosts {
		c.t.Fatalf("ansible-playbook %s changed %q, want %q:\n%s", strings.Join(args, " "), r.changedHosts(), hosts, r.output)
	}
}

// playFailing runs a playbook that must fail with output that contains want.
func (c *controller) playFailing(want string, args ...string) {
	c.t.Helper()
	if r := c.tryPlay(args...); r.err == nil || !strings.Contains(r.output, want) {
		c.t.Fatalf("ansible-playbook %s: %v, want a failure with %q:\n%s", strings.Join(args, " "), r.err, want, r.output)
	}
}

// check runs a playbook in check mode. It must predict changes on exactly the given hosts, and change nothing.
func (c *controller) check(hosts string, args ...string) {
	c.t.Helper()
	before := c.snapshot()
	c.playChanging(hosts, append(args, "--check", "--diff")...)
	if after := c.snapshot(); after != before {
		c.t.Fatalf("check mode changed the machines from:\n%s\nto:\n%s", before, after)
	}
}

// snapshot describes everything on the machines that the role can change.
func (c *controller) snapshot() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		n := c.nodes[name]
		text.WriteString(n.mustRun("sh", "-c", `hostname; cat /proc/sys/kernel/random/boot_id
			find /etc /usr/bin/picket /var/lib/dpkg/status /tmp ! -type d -printf '%p %m %s %T@\n' 2>&1 | sort | sha256sum
			ls -d /etc/picket /var/lib/picket* 2>&1; systemctl is-active picket picket-bootstrap picket-witness; true`))
		if s, err := n.client().Status(c.t.Context()); err == nil {
			fmt.Fprintln(&text, s.Revision, s.Started, s.Upgrade == nil, s.Witness == nil)
		}
	}
	return text.String()
}
