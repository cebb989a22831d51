//go:build integration

package libvirt

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/wait"
)

// fenceMethod is one way to power the machine of libvirt's test driver off and on again.
type fenceMethod struct{ off, on func() error }

// fenceMethods starts a libvirtd and returns picket's method and, if it is installed, virsh as fence agents run
// it. If agents is true, it also includes fence_virsh, which takes a second.
func fenceMethods(t testing.TB, agents bool) map[string]fenceMethod {
	d := startLibvirtd(t)
	d.connect("test:///default")
	uri := "test+unix:///default?socket=" + d.socket
	dev := d.newDevice(uri, testUUID)
	power := func(op fencing.Op) func() error {
		return func() error {
			defer dev.Close(wait.Context(t, 10*time.Second))
			if r := dev.Power(wait.Context(t, 30*time.Second), op, openGate); string(r.Outcome) != string(op) {
				return os.ErrInvalid
			}
			return nil
		}
	}
	run := func(lines ...[]string) func() error {
		return func() error {
			for _, l := range lines {
				c := exec.Command(l[0], l[1:]...)
				c.Env = append(os.Environ(), "VIRSH_DEFAULT_CONNECT_URI="+uri, "LIBVIRT_DEFAULT_URI="+uri)
				if err := c.Run(); err != nil {
					return err
				}
			}
			return nil
		}
	}
	all := map[string]fenceMethod{"picket": {power(fencing.OpOff), power(fencing.OpOn)}}
	state := []string{"virsh", "domstate", "test"}
	if _, err := exec.LookPath("virsh"); err != nil {
		return all
	}
	destroy, start := []string{"virsh", "destroy", "test"}, []string{"virsh", "start", "test"}
	all["virsh"] = fenceMethod{run(state, destroy, state), run(start)}
	if _, err := exec.LookPath("fence_virsh"); err == nil && agents {
		// Replace ssh with a local shell, because a real SSH login would only make the agent slower.
		ssh := filepath.Join(t.TempDir(), "ssh")
		if err := os.WriteFile(ssh, []byte("#!/bin/bash\nexec bash -c \"${@: -1}\"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		agent := func(op string) []string {
			return []string{"fence_virsh", "-a", "127.0.0.1", "-l", "root", "-x", "-k", ssh, "-n", "test", "-o", op,
				"--ssh-path=" + ssh}
		}
		all["fence_virsh"] = fenceMethod{run(agent("off")), run(agent("on"))}
	}
	return all
}

// BenchmarkOff measures a complete power-off, from the call to the report: the login, the identity and status
// queries, the command, and two "off" readings.
func BenchmarkOff(b *testing.B) {
	for name, r := range fenceMethods(b, true) {
		b.Run(name, func(b *testing.B) {
			var took []time.Duration
			for b.Loop() {
				start := time.Now()
				if err := r.off(); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(start))
				if err := r.on(); err != nil {
					b.Fatal(err)
				}
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "median-ms")
			b.ReportMetric(float64(took[len(took)-1].Microseconds())/1000, "worst-ms")
		})
	}
}

// BenchmarkVerify measures one of the periodic checks that every node makes. The CPU time is picket's only.
func BenchmarkVerify(b *testing.B) {
	d := startLibvirtd(b)
	d.connect("test:///default")
	for name, uri := range map[string]string{
		"unix": "test+unix:///default?socket=" + d.socket,
		"tls":  "test://localhost:" + d.tls + "/default?pkipath=" + d.pki.dir,
	} {
		b.Run(name, func(b *testing.B) {
			dev := d.newDevice(uri, testUUID)
			var before, after unix.Rusage
			_ = unix.Getrusage(unix.RUSAGE_SELF, &before)
			for b.Loop() {
				if st, err := dev.Verify(wait.Context(b, 30*time.Second)); err != nil || !st.On {
					b.Fatalf("%+v, %v", st, err)
				}
				_ = dev.Close(wait.Context(b, 10*time.Second))
			}
			_ = unix.Getrusage(unix.RUSAGE_SELF, &after)
			used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(float64(used)/1e6/float64(b.N), "cpu-ms/op")
		})
	}
}
