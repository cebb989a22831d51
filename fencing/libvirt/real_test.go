//go:build integration

package libvirt

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// randomUUID returns a random host UUID. Two libvirt daemons that shared this machine's UUID would refuse to
// migrate to each other.
func randomUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return fencing.FormatUUID(b)
}

// realLibvirtd is a private, unprivileged libvirtd process. It sees only the test driver and its user's
// machines, and does not affect the host.
type realLibvirtd struct {
	t        testing.TB
	dir      string
	socket   string
	tcp, tls string
	pki      *pki
	cmd      *exec.Cmd
}

const nobodyID = 65534

func requireProgram(t testing.TB, tool, debian string) {
	t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		t.Skipf("needs %s: apt-get install --no-install-recommends %s", tool, debian)
	}
}

// startLibvirtd starts a realLibvirtd and stops it when the test ends.
func startLibvirtd(t testing.TB) *realLibvirtd {
	t.Helper()
	requireProgram(t, "libvirtd", "libvirt-daemon")
	dir, err := os.MkdirTemp("", "picket-libvirt-") // t.TempDir is accessible only to root, and its path is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	d := &realLibvirtd{t: t, dir: dir, socket: filepath.Join(dir, "libvirt/libvirt-sock")}
	d.pki = newPKI(t, filepath.Join(dir, "pki"))
	d.configure()
	if os.Getuid() == 0 {
		if err := filepath.WalkDir(dir, func(p string, _ os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Chown(p, nobodyID, nobodyID)
		}); err != nil {
			t.Fatal(err)
		}
	}
	d.start()
	t.Cleanup(d.stop)
	return d
}

// configure writes the daemon's configuration files.
func (d *realLibvirtd) configure() {
	d.tcp, d.tls = fmt.Sprint(freeport.Find(d.t)), fmt.Sprint(freeport.Find(d.t))
	own := filepath.Join(d.dir, "config/libvirt")
	if err := os.MkdirAll(own, 0o755); err != nil {
		d.t.Fatal(err)
	}
	for name, text := range map[string]string{
		filepath.Join(d.dir, "libvirtd.conf"): fmt.Sprintf("listen_addr = \"127.0.0.1\"\nlisten_tcp = 1\n"+
			"listen_tls = 1\n"+
			"host_uuid = %q\ntcp_port = %q\ntls_port = %q\nauth_tcp = \"none\"\nauth_unix_rw = \"none\"\n"+
			"key_file = %q\ncert_file = %q\nca_file = %q\n",
			randomUUID(), d.tcp, d.tls, d.pki.file("serverkey.pem"), d.pki.file("servercert.pem"), d.pki.file("cacert.pem")),
		filepath.Join(own, "qemu.conf"): "stdio_handler = \"file\"\n", // otherwise libvirtd starts a virtlogd that outlives it
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			d.t.Fatal(err)
		}
	}
}

func (d *realLibvirtd) start() {
	log, err := os.OpenFile(filepath.Join(d.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		d.t.Fatal(err)
	}
	defer log.Close()
	d.cmd = exec.Command("libvirtd", "--listen", "-f", d.dir+"/libvirtd.conf", "-p", d.dir+"/pid")
	d.cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + d.dir, "XDG_RUNTIME_DIR=" + d.dir,
		"XDG_CONFIG_HOME=" + filepath.Join(d.dir, "config"), "XDG_CACHE_HOME=" + filepath.Join(d.dir, "cache")}
	d.cmd.Stdout, d.cmd.Stderr, d.cmd.Dir = log, log, d.dir
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if os.Getuid() == 0 {
		d.cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobodyID, Gid: nobodyID}
	}
	if err := d.cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	wait.Until(d.t, 30*time.Second, "libvirtd listens", func() bool {
		for at, network := range map[string]string{
			d.socket: "unix", "127.0.0.1:" + d.tcp: "tcp", "127.0.0.1:" + d.tls: "tcp",
		} {
			c, err := net.Dial(network, at)
			if err != nil {
				return false
			}
			_ = c.Close()
		}
		return true
	})
}

func (d *realLibvirtd) stop() {
	_ = d.cmd.Process.Signal(syscall.SIGTERM)
	late := time.AfterFunc(10*time.Second, func() { _ = d.cmd.Process.Kill() })
	defer late.Stop()
	_ = d.cmd.Wait()
}

// connect returns a connection to the daemon for the test's own use.
func (d *realLibvirtd) connect(uri string) *libvirt.Libvirt {
	l := libvirt.NewWithDialer(dialers.NewLocal(dialers.WithSocket(d.socket)))
	if err := l.ConnectToURI(libvirt.ConnectURI(uri)); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = l.Disconnect() })
	return l
}

// testUUID is the UUID of the only machine in test:///default. That machine exists for as long as a client is
// connected.
const testUUID = "6695eb01-f6a4-8304-79aa-97f2502e193f"

func (d *realLibvirtd) newDevice(uri, uuid string) *Device {
	return New(Options{URI: uri, Node: "node1"}, false,
		device.Params{Node: "node1", UUID: func() string { return uuid }, Takeover: true, SeenOn: true})
}

// TestRealTransports checks every transport against Debian's libvirtd.
func TestRealTransports(t *testing.T) {
	t.Parallel()
	d := startLibvirtd(t)
	d.connect("test:///default")
	sshd := newSSHD(t, d.pki.dir)
	for name, uri := range map[string]string{
		"unix": "test+unix:///default?socket=" + d.socket,
		"tcp":  "test+tcp://127.0.0.1:" + d.tcp + "/default",
		"tls":  "test://localhost:" + d.tls + "/default?pkipath=" + d.pki.dir,
		"ssh": fmt.Sprintf("test+ssh://ha@%s/default?socket=%s&keyfile=%s&known_hosts=%s",
			sshd.addr, d.socket, sshd.key, sshd.known),
	} {
		t.Run(name, func(t *testing.T) {
			dev := d.newDevice(uri, testUUID)
			if err := dev.CheckPassword(); err != nil {
				t.Error(err)
			}
			for _, op := range []fencing.Op{fencing.OpOff, fencing.OpOn} {
				r := runPower(t, dev, op, 30*time.Second)
				if string(r.Outcome) != string(op) || r.Identity != fencing.IdentityMatched || r.Sent != 1 {
					t.Errorf("%+v", r)
				}
				t.Logf("%s: login %v, power %v, all %v", op, r.Login, r.Power, r.Took)
			}
			if st, err := dev.Verify(wait.Context(t, 30*time.Second)); err != nil || !st.On {
				t.Errorf("%+v, %v", st, err)
			}
			_ = dev.Close(wait.Context(t, 10*time.Second))
		})
	}
}
