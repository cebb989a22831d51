//go:build integration

package libvirt

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/fencing/call"
)

// TestTLSRefused checks the errors for unsuitable certificates, against Debian's libvirtd.
func TestTLSRefused(t *testing.T) {
	t.Parallel()
	d := startLibvirtd(t)
	other := newPKI(t, t.TempDir())
	mixed := t.TempDir() // the right CA, with a client certificate from another CA
	for from, name := range map[string]string{d.pki.file("cacert.pem"): "cacert.pem",
		other.file("clientcert.pem"): "clientcert.pem",
		other.file("clientkey.pem"):  "clientkey.pem"} {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(mixed, name), text)
	}
	uri := func(host, pki string) string { return "qemu+tls://" + host + ":" + d.tls + "/system?pkipath=" + pki }
	expectVerifyFails(t, uri("localhost", other.dir), call.FaultLogin, "not signed by the CA")
	expectVerifyFails(t, uri("127.0.0.1", d.pki.dir), call.FaultLogin, "subjectAltName")
	expectVerifyFails(t, uri("localhost", mixed), call.FaultLogin, "refuses this node's certificate")
	expectVerifyFails(t, uri("localhost", t.TempDir()), call.FaultPassword, "no such file")
	expectVerifyFails(t, "qemu+tls://localhost:"+d.tcp+"/system?pkipath="+d.pki.dir, call.FaultProtocol, "does not use TLS")
}
