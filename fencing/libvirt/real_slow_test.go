//go:build integration && slow

package libvirt

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/integration/wait"
)

// requireQemu skips the test unless QEMU is installed. Such tests are slow, because libvirtd first probes all
// of QEMU's capabilities, which takes seconds without KVM.
func requireQemu(t testing.TB) {
	t.Helper()
	requireProgram(t, "qemu-system-x86_64", "qemu-system-x86")
}

// tinyDomainXML defines a diskless machine that QEMU can run without KVM.
const tinyDomainXML = `<domain type='qemu'><name>node1-vm</name><uuid>` + nodeUUID + `</uuid><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><on_crash>preserve</on_crash>
<devices><controller type='usb' model='none'/><memballoon model='none'/></devices></domain>`

// TestRealQemu checks, against Debian's libvirtd and real QEMU machines, in which states a machine counts as
// off.
func TestRealQemu(t *testing.T) {
	t.Parallel()
	requireQemu(t)
	d := startLibvirtd(t)
	c := d.connect("qemu:///session")
	m, err := c.DomainDefineXML(tinyDomainXML)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // libvirtd leaves its machines running when it exits
		_ = d.connect("qemu:///session").DomainDestroy(m)
	})
	dev := d.newDevice("qemu+unix:///session?socket="+d.socket, nodeUUID)
	verify := func() (bool, error) {
		st, err := dev.Verify(wait.Context(t, 60*time.Second))
		_ = dev.Close(wait.Context(t, 10*time.Second))
		return st.On, err
	}
	must := func(what string, err error) {
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	if _, err := verify(); call.FaultOf(err) != call.FaultIdentity {
		t.Errorf("Verify of a machine that never ran on this host = %v, want FaultIdentity", err)
	}
	must("start", c.DomainCreate(m))
	for _, state := range []struct {
		name string
		do   func() error
	}{
		{"running", func() error { return nil }},
		{"paused", func() error { return c.DomainSuspend(m) }},
	} {
		must(state.name, state.do())
		if on, err := verify(); !on || err != nil {
			t.Errorf("%s: %v, %v", state.name, on, err)
		}
		pid := d.qemuPID()
		r := runPower(t, dev, fencing.OpOff, 60*time.Second)
		if r.Outcome != fencing.OutcomeOff || r.AlreadyOff || syscall.Kill(pid, 0) == nil {
			t.Errorf("%s: %+v", state.name, r)
		}
		t.Logf("%s: off after %v", state.name, r.Took)
		if r := runPower(t, dev, fencing.OpOn, 60*time.Second); r.Outcome != fencing.OutcomeOn {
			t.Errorf("%+v", r)
		}
	}
	d.stop()
	d.start()
	if on, err := verify(); !on || err != nil {
		t.Errorf("Verify after a restart of libvirtd = %v, %v; want true, nil", on, err)
	}
	c = d.connect("qemu:///session")
	must("save", c.DomainManagedSave(m, 0))
	if _, err := verify(); call.FaultOf(err) != call.FaultIdentity {
		t.Errorf("saved: %v", err)
	}
	must("start again", c.DomainCreate(m))
	must("undefine", c.DomainUndefineFlags(m, 0))
	if r := runPower(t, dev, fencing.OpOff, 60*time.Second); r.Outcome != fencing.OutcomeOff || r.OffReadings < 2 {
		t.Errorf("transient: %+v", r)
	}
	if _, err := verify(); call.FaultOf(err) != call.FaultIdentity {
		t.Errorf("gone: %v", err)
	}
}

// qemuPID returns the ID of the machine's QEMU process.
func (d *realLibvirtd) qemuPID() (pid int) {
	files, _ := filepath.Glob(filepath.Join(d.dir, "libvirt/qemu/run/node1-vm.pid"))
	for _, f := range files {
		text, _ := os.ReadFile(f)
		_, _ = fmt.Sscan(string(text), &pid)
	}
	if pid == 0 {
		d.t.Fatal("found no QEMU process for the machine")
	}
	return pid
}

// TestRealMigration checks that after a live migration, the "shut off" state on the source host does not
// confirm fencing.
func TestRealMigration(t *testing.T) {
	t.Parallel()
	requireQemu(t)
	requireProgram(t, "virsh", "libvirt-clients")
	from, to := startLibvirtd(t), startLibvirtd(t)
	c := from.connect("qemu:///session")
	m, err := c.DomainDefineXML(tinyDomainXML)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.DomainCreate(m); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = from.connect("qemu:///session").DomainDestroy(m) })
	t.Cleanup(func() { _ = to.connect("qemu:///session").DomainDestroy(m) })
	uri := func(d *realLibvirtd) string { return "qemu+unix:///session?socket=" + d.socket }
	out, err := exec.Command("virsh", "-c", uri(from), "migrate", "--live", "--persistent", "node1-vm", uri(to),
		"--migrateuri", "tcp://127.0.0.1").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	source, destination := from.newDevice(uri(from), nodeUUID), to.newDevice(uri(to), nodeUUID)
	r := runPower(t, source, fencing.OpOff, 30*time.Second)
	if r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
		t.Errorf("%+v", r)
	}
	t.Log(r.Detail)
	if r := runPower(t, destination, fencing.OpOff, 60*time.Second); r.Outcome != fencing.OutcomeOff {
		t.Errorf("%+v", r)
	}
}
