package libvirt

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// expectVerifyFails verifies a device and holds that it fails with a fault, a word that says what to check, and no secret.
func expectVerifyFails(t *testing.T, uri string, fault call.Fault, word string) {
	t.Helper()
	d := New(Options{URI: uri, Node: "node1"}, false, device.Params{
		Node: "node1",
		UUID: func() string { return nodeUUID },
	})
	_, err := d.Verify(wait.Context(t, 30*time.Second))
	_ = d.Close(wait.Context(t, 10*time.Second))
	if call.FaultOf(err) != fault || !strings.Contains(fmt.Sprint(err), word) {
		t.Errorf("%s: %v (%s), want %q (%s)", uri, err, call.FaultOf(err), word, fault)
	}
	if strings.Contains(fmt.Sprint(err), "PRIVATE") {
		t.Error("a key is in the message")
	}
	t.Log(err)
}

// lockedKey is of ssh-keygen -N secret, and nobody's.
const lockedKey = `-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAACmFlczI1Ni1jdHIAAAAGYmNyeXB0AAAAGAAAABBuGQ9EWI
ZdWhDj9In6EIRkAAAAAQAAAAEAAAAzAAAAC3NzaC1lZDI1NTE5AAAAINI6IFnci+80U1tb
RCwdjVOKlVOZQb/1B39jiVqddNVuAAAAkB3oIsno1expJNvU8PRWfn5xU3rEFEsRfe/wEO
RnxcCdRtmtahd68n4ntzvy6yAWwF369V0AIfSOezr+2YEmUHLwasyjoo+ThWPjNa1klqKX
jgMFXCYGSdIOOlcm6IgvuXIuUYE6bo6XMaXeNjdCzuTgBa5mBw2/JsOLnMrRyLZrPXi7I5
wMq0Om5AJcjxR6fA==
-----END OPENSSH PRIVATE KEY-----
`

func TestSSHRefused(t *testing.T) {
	f, dir := newUnixFake(t, runningGuest()), t.TempDir()
	s := newSSHD(t, dir)
	_, secret, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "locked"), []byte(lockedKey))
	writeFile(t, filepath.Join(dir, "nobody"), nil)
	known, _ := os.ReadFile(s.known)
	host, _, _ := strings.Cut(string(known), " ")
	key, err := ssh.NewPublicKey(secret.Public())
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "changed"), []byte(host+" "+string(ssh.MarshalAuthorizedKey(key))))
	uri := func(user, socket, key, known string) string {
		return fmt.Sprintf("qemu+ssh://%s@%s/system?socket=%s&keyfile=%s&known_hosts=%s", user, s.addr, socket, key,
			known)
	}
	expectVerifyFails(t, uri("ha", f.path, s.key, filepath.Join(dir, "nobody")), call.FaultLogin, "does not know")
	expectVerifyFails(t, uri("ha", f.path, s.key, filepath.Join(dir, "changed")), call.FaultLogin, "changed SSH host key")
	expectVerifyFails(t, uri("eve", f.path, s.key, s.known), call.FaultLogin, "authorized_keys")
	expectVerifyFails(t, uri("ha", f.path, filepath.Join(dir, "locked"), s.known), call.FaultPassword, "passphrase")
	expectVerifyFails(t, uri("ha", f.path, filepath.Join(dir, "none"), s.known), call.FaultPassword, "no such file")
	expectVerifyFails(t, uri("ha", f.path, s.known, s.known), call.FaultPassword, "not a private key")
	expectVerifyFails(t, uri("ha", f.path, dir, s.known), call.FaultPassword, "is not a regular file")
	if err := os.Chmod(filepath.Join(dir, "nobody"), 0o644); err != nil {
		t.Fatal(err)
	}
	expectVerifyFails(t, uri("ha", f.path, filepath.Join(dir, "nobody"), s.known), call.FaultPassword, "chmod 600")
	expectVerifyFails(t, uri("ha", filepath.Join(dir, "none"), s.key, s.known), call.FaultRefused, "AllowStreamLocalForwarding")
}

func TestSocketRefused(t *testing.T) {
	expectVerifyFails(t, "qemu:///system?socket="+t.TempDir()+"/none", call.FaultRefused, "libvirtd.socket")
	expectVerifyFails(t, fmt.Sprintf("qemu+tcp://127.0.0.1:%d/system", freeport.Find(t)), call.FaultRefused,
		"libvirtd-tcp.socket")
}
