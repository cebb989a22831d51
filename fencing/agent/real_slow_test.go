//go:build integration && slow

package agent

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// TestPDU runs Debian's fence_apc_snmp against a PDU that snmpd simulates. It checks that no secret appears in
// the arguments of the programs that the agent runs.
func TestPDU(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "fence_apc_snmp", "snmpd", "snmpget")
	if os.Geteuid() == 0 { // As root, the SNMP secrets are written to /run.
		if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
			return
		}
		if err := unix.Mount("none", "/run", "tmpfs", 0, "mode=755"); err != nil {
			t.Fatal(err)
		}
	}
	const outlet = ".1.3.6.1.4.1.318.1.1.4.4.2.1.3."
	dir, port := t.TempDir(), strconv.Itoa(int(freeport.Find(t)))
	writeFile(t, dir, "community", "kanarien1\n", 0o600)
	writeFile(t, dir, "auth", "kanarien vogel2\n", 0o600)
	writeFile(t, dir, "priv", "kanarien vogel3\n", 0o600)
	writeFile(
		t,
		dir,
		"snmpd.conf",
		"rwcommunity kanarien1 127.0.0.1\ncreateUser picket SHA \"kanarien vogel2\" AES \"kanarien vogel3\"\n"+
			"rwuser picket priv\noverride -rw "+outlet+"1 integer 1\noverride -rw "+outlet+"2 integer 1\n",
		0o600,
	)
	for _, tool := range []string{"snmpget", "snmpset", "snmpwalk"} {
		writeFile(t, dir, tool, "#!/bin/sh\necho \"$*\" >>"+dir+"/seen\nexec "+tool+" \"$@\"\n", 0o755)
	}
	snmpd := exec.Command("snmpd", "-f", "-Lf", dir+"/log", "-C", "-c", dir+"/snmpd.conf", "udp:127.0.0.1:"+port)
	snmpd.Env = append(os.Environ(), "SNMP_PERSISTENT_DIR="+dir, "MIBS=")
	if err := snmpd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = snmpd.Process.Kill(); _ = snmpd.Wait() }()
	wait.Until(t, time.Minute, "the PDU is up", func() bool {
		log, _ := os.ReadFile(dir + "/log")
		return strings.Contains(string(log), "NET-SNMP version")
	})
	community := []Param{{"community_file", dir + "/community"}}
	user := []Param{{"password_file", dir + "/auth"}, {"snmp_priv_passwd_file", dir + "/priv"}, {"username", "picket"},
		{"snmp_auth_prot", "SHA"}, {"snmp_priv_prot", "AES"}}
	for _, version := range []string{"2c", "3"} {
		more, nth := community, "1"
		if version == "3" {
			more, nth = user, "2"
		}
		o := Options{Agent: "fence_apc_snmp", Node: "node2", Port: nth, Timeout: time.Minute}
		for _, p := range append(more, Param{"ip", "127.0.0.1"}, Param{"ipport", port}, Param{"snmp_version", version},
			Param{"snmpget_path", dir + "/snmpget"}, Param{"snmpset_path", dir + "/snmpset"}, Param{"snmpwalk_path", dir + "/snmpwalk"}) {
			o.set(p.Name, p.Value)
		}
		d := New(o, true, failoverParams())
		if st, err := d.Verify(t.Context()); err != nil || !st.On {
			t.Fatalf("version %s: %+v, %v", version, st, err)
		}
		if r := d.Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeOff || r.Sent != 1 {
			t.Errorf("version %s: %+v", version, r)
		}
	}
	if s := readFile(t, dir, "seen"); strings.Contains(s, "kanarien") || !strings.Contains(s, "-v 3") {
		t.Errorf("the agent's subprocess arguments contain the password or lack -v 3:\n%s", s)
	}
}

// TestVirt runs Debian's fence_virt against fence_virtd with libvirt's test driver. It checks that fencing is
// confirmed for a machine that the agent powered off, but not for one that was already shut off, as it would be
// on a host that it has migrated away from.
func TestVirt(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "fence_virt", "fence_virtd")
	modules, err := filepath.Glob("/usr/lib/*/fence-virt")
	if err != nil || len(modules) == 0 {
		t.Skip("fence_virtd has no modules here")
	}
	dir, port := t.TempDir(), strconv.Itoa(int(freeport.Find(t)))
	writeFile(t, dir, "key", strings.Repeat("k", 512), 0o600)
	const domain = "<domain type='test' xmlns:test='http://libvirt.org/schemas/domain/test/1.0'><name>%s</name><uuid>%s</uuid><memory>65536</memory><vcpu>1</vcpu><os><type>hvm</type></os><test:runstate>%d</test:runstate></domain>"
	writeFile(t, dir, "node.xml", "<node>"+fmt.Sprintf(domain, "vm2", nodeUUID, 5)+fmt.Sprintf(domain, "vm3", otherUUID, 1)+"</node>", 0o600)
	writeFile(t, dir, "conf", `fence_virtd { module_path = "`+modules[0]+`"; listener = "tcp"; backend = "libvirt"; }
listeners { tcp { address = "127.0.0.1"; port = "`+port+`"; auth = "sha256"; key_file = "`+dir+`/key"; hash = "sha256"; } }
backends { libvirt { uri = "test://`+dir+`/node.xml"; } }
groups { }
`, 0o600)
	virtd := exec.Command("fence_virtd", "-F", "-f", dir+"/conf", "-p", dir+"/pid")
	virtd.Env = append(os.Environ(), "HOME="+dir, "XDG_CACHE_HOME="+dir, "XDG_RUNTIME_DIR="+dir, "XDG_CONFIG_HOME="+dir)
	if err := virtd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = virtd.Process.Kill(); _ = virtd.Wait() }()
	o := Options{
		Agent:   "fence_virt",
		Node:    "node2",
		Timeout: time.Minute,
		Params:  []Param{{"ip", "127.0.0.1"}, {"ipport", port}, {"key_file", dir + "/key"}},
	}
	wait.Until(t, time.Minute, "fence_virtd is up", func() bool {
		_, err := New(o, false, failoverParams()).Verify(t.Context())
		return err == nil
	})
	u := failoverParams()
	u.Awake = true
	if r := New(o, false, u).Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeFailed ||
		r.Identity != fencing.IdentityMatched || r.Sent != 0 {
		t.Errorf("Power on a machine that was already shut off = %+v, want a failure with a matched identity and no command sent", r)
	}
	u.UUID = func() string { return otherUUID }
	for range 2 { // repeat while the machine is off
		if r := New(o, false, u).Power(t.Context(), fencing.OpOff, openGate); r.Outcome != fencing.OutcomeOff ||
			r.Identity != fencing.IdentityMatched {
			t.Errorf("Power = %+v, want off with a matched identity", r)
		}
	}
}
