//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/wait"
)

// BenchmarkDevices measures the failover after the owner loses power, with each kind of fence device that the
// lab supports.
func BenchmarkDevices(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	bc := newCluster(b, buildPicket(b), "", false)
	plain := cluster.WithTiming(cluster.ConfigText(bc.Nodes, "", ""), opt.timing)
	medians := map[string]float64{}
	var host string
	for _, method := range []struct {
		name string
		file func() (string, error)
	}{
		{"ipmi", func() (string, error) { return plain, nil }},
		{"redfish", func() (string, error) { return cluster.WithRedfish(plain), nil }},
		{"libvirt", func() (string, error) { return cluster.WithLibvirt(plain, host), nil }},
		{"agent", func() (string, error) { return bc.WithFenceAgent(plain) }},
	} {
		b.Run(method.name, func(b *testing.B) {
			if !isFirstCall(b) {
				return
			}
			if _, err := exec.LookPath("fence_apc_snmp"); err != nil && method.name == "agent" {
				b.Skip("needs fence_apc_snmp: make bench provides it")
			}
			if method.name == "libvirt" {
				host = bc.startLibvirt(b)
			}
			file, err := method.file()
			if err != nil {
				b.Fatal(err)
			}
			if err := bc.Apply(b.Context(), file); err != nil {
				b.Fatal(err)
			}
			s := newSeries(method.name, partOutage)
			bc.runSeries(b, s, opt.runs, func(ctx context.Context, _ int) (map[string]float64, string, error) {
				return bc.measurePowerLoss(ctx)
			})
			medians[method.name] = median(s.values(partOutage, nil))
		})
	}
	if ipmi := medians["ipmi"]; ipmi > 0 {
		for _, name := range []string{"redfish", "libvirt", "agent"} {
			printLine("takeover by %s: %.1f x the time by ipmi", name, medians[name]/ipmi)
		}
	}
}

// startLibvirt starts Debian's libvirtd with its test driver and returns the URI for the nodes to use. The
// driver's domains have the UUIDs of the lab's machines but do not control them. The lab cuts the power itself,
// so the result excludes the time that a hypervisor needs to stop a real machine.
func (bc *benchCluster) startLibvirt(b *testing.B) (uri string) {
	b.Helper()
	for _, p := range []string{"libvirtd", "virsh"} {
		if _, err := exec.LookPath(p); err != nil {
			b.Skipf("needs %s: make bench provides it", p)
		}
	}
	dir := filepath.Join(bc.Lab.Dir(), "shared", "host") // The nodes see this directory under netlab.NodeLabDir.
	if err := errors.Join(os.Chmod(bc.Lab.Dir(), 0o755), os.Mkdir(dir, 0o755), os.Chmod(dir, 0o777)); err != nil {
		b.Fatal(err)
	}
	xml := "<node>"
	for i := range bc.Nodes {
		xml += fmt.Sprintf("<domain type='test'><name>m%d</name><uuid>%s</uuid><memory>9000</memory>"+
			"<os><type>hvm</type></os></domain>", i, netlab.UUID(i))
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{"host.xml": xml + "</node>", "libvirtd.conf": "auth_unix_rw = \"none\"\nunix_sock_rw_perms = \"0777\"\n"} {
		if err := os.WriteFile(at(name), []byte(text), 0o644); err != nil {
			b.Fatal(err)
		}
	}
	const nobody = 65534
	run := func(name string, args ...string) {
		cmd := exec.Command(name, args...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "XDG_RUNTIME_DIR=" + dir}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		if _, err := cmd.StdinPipe(); err != nil { // Keep standard input open for as long as the program runs.
			b.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	}
	run("libvirtd", "-f", at("libvirtd.conf"), "-p", at("pid"))
	const socket = "libvirt/libvirt-sock"
	wait.Until(b, 30*time.Second, "libvirtd listens", func() bool { _, err := os.Stat(at(socket)); return err == nil })
	if err := os.Chmod(at("libvirt"), 0o755); err != nil { // Root on a node may not be root on the host.
		b.Fatal(err)
	}
	uri = "test+unix://" + at("host.xml") + "?socket="
	run("virsh", "-c", uri+at(socket)) // The test driver's domains exist only while a client is connected.
	return uri + netlab.NodeLabDir + "/shared/host/" + socket
}

// measurePowerLoss cuts the power of an owner that is not the leader, and measures the client's outage.
func (bc *benchCluster) measurePowerLoss(ctx context.Context) (map[string]float64, string, error) {
	st, err := bc.awaitOwnerNotLeader(ctx)
	if err != nil {
		return nil, "", err
	}
	owner := st.Group(cluster.WebGroup).Owner
	note := "power off " + owner + ", leader " + st.Leader
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, note, err
	}
	from := check.Now()
	if err := bc.Lab.SetPower(ctx, owner, false); err != nil {
		return nil, note, err
	}
	defer func() { _ = bc.Lab.SetPower(ctx, owner, true) }() // The next run waits for the node and reports any failure.
	if _, err := bc.AwaitWebGroupRunning(ctx, 30*time.Second, func(now string) bool { return now != owner }); err != nil {
		return nil, note, err
	}
	if err := harness.Sleep(ctx, 300*time.Millisecond); err != nil {
		return nil, note, err
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	if err != nil || g.Open {
		return nil, note, fmt.Errorf("the client gets no answer: %v", err)
	}
	return map[string]float64{partOutage: float64(g.Length()) / 1e6, "busy": busy}, note, nil
}

// awaitOwnerNotLeader waits until every node is online with a working fence device, and moves the group if its
// owner is the leader. Unlike placeGroup, it tolerates the status warning about a fence device that is merely
// trusted.
func (bc *benchCluster) awaitOwnerNotLeader(ctx context.Context) (cluster.Status, error) {
	for range 6 {
		st, err := bc.Await(ctx, 60*time.Second, func(st cluster.Status) string {
			for _, n := range st.Nodes {
				if n.State != "online" || len(n.Fence) > 0 && n.Fence[0].State != "ok" {
					return n.Name + " is well"
				}
			}
			if st.Group(cluster.WebGroup).State != "running" {
				return "the group runs"
			}
			return ""
		})
		if err != nil || st.Group(cluster.WebGroup).Owner != st.Leader {
			return st, err
		}
		to := bc.Nodes[(bc.NodeIndex(st.Leader)+1)%len(bc.Nodes)]
		if _, err := bc.PicketChecked(ctx, st.Leader, "group", "move", cluster.WebGroup, "--to", to); err != nil {
			return st, err
		}
		if err := harness.Sleep(ctx, time.Second); err != nil {
			return st, err
		}
	}
	return cluster.Status{}, fmt.Errorf("the owner always leads")
}
