//go:build integration

package s3

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// realServer is a real S3 server that runs in the test's own network namespace.
type realServer struct {
	argv    []string
	address string
	cmd     *exec.Cmd
}

// newRealServer prepares the configuration for program, which is minio or SeaweedFS's weed.
func newRealServer(t *testing.T, program string) *realServer {
	dir, credentials := t.TempDir(), "/votes/p?credentials="+writeTempFile(t, testCredentials)
	if filepath.Base(program) == "weed" {
		config := writeTempFile(t, `{"identities": [{"name": "picket", "actions": ["Admin", "Read", "Write", "List"],
			"credentials": [{"accessKey": "picket", "secretKey": "hushhushhush"}]}]}`)
		return &realServer{address: "s3:http://127.0.0.1:8333" + credentials, argv: []string{program, "server", "-dir=" + dir, "-ip=127.0.0.1",
			"-master.volumeSizeLimitMB=8", "-volume.max=50", "-s3", "-s3.config=" + config}}
	}
	certSource := httptest.NewTLSServer(nil) // started only to obtain a certificate for loopback
	certSource.Close()
	key, err := x509.MarshalPKCS8PrivateKey(certSource.TLS.Certificates[0].PrivateKey)
	must(t, err)
	must(t, os.WriteFile(dir+"/private.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	must(t, os.WriteFile(dir+"/public.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certSource.Certificate().Raw}), 0o600))
	return &realServer{address: "s3:https://127.0.0.1:9000" + credentials + "&ca=" + dir + "/public.crt",
		argv: []string{program, "server", "--address=127.0.0.1:9000", "--certs-dir=" + dir, t.TempDir()}}
}

// start launches the server, creates the bucket, and waits until objects can be stored.
func (r *realServer) start(t *testing.T) {
	r.cmd = exec.Command(r.argv[0], r.argv[1:]...)
	r.cmd.Dir = t.TempDir()
	r.cmd.Env = []string{"HOME=" + r.cmd.Dir, "MINIO_ROOT_USER=picket", "MINIO_ROOT_PASSWORD=hushhushhush", "MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, r.cmd.Start())
	t.Cleanup(r.kill)
	s, bucketCreator := newTestStore(t, r.address), newTestStore(t, r.address)
	bucketCreator.baseURL = strings.TrimSuffix(s.baseURL, "/votes/p/picket-ab/") + "/"
	wait.Until(t, 2*time.Minute, "the server stores objects", func() bool {
		ctx := wait.Context(t, 10*time.Second)
		_, _ = bucketCreator.sendWithRetry(ctx, http.MethodPut, "votes", "", false)
		_, err := s.put(ctx, "ready", "ready", false)
		return err == nil
	})
}

func (r *realServer) kill() {
	_ = r.cmd.Process.Kill()
	_ = r.cmd.Wait()
}

// forEachServer runs test against each server program that an environment variable lists, in the format of
// PATH.
func forEachServer(t *testing.T, variable string, test func(*testing.T, *realServer)) {
	if os.Getenv(variable) == "" {
		t.Skipf("needs a minio or weed binary in %s; Debian packages neither", variable)
	}
	if !testns.ReexecTest(t, syscall.CLONE_NEWNET) {
		return
	}
	must(t, exec.Command("ip", "link", "set", "lo", "up").Run())
	for _, program := range filepath.SplitList(os.Getenv(variable)) {
		t.Run(program, func(t *testing.T) {
			r := newRealServer(t, program)
			r.start(t)
			test(t, r)
		})
	}
}

func TestRealServers(t *testing.T) {
	forEachServer(t, "PICKET_S3_SERVERS", func(t *testing.T, r *realServer) {
		votetest.Contract(t, 50, func(ids.Node) vote.Store { return newTestStore(t, r.address) })
		a, b, e := newTestStore(t, r.address), newTestStore(t, r.address), vote.NewEpoch(4, 0)
		taken := vote.StoredState{Offered: true, Claim: testClaim}
		start := time.Now()
		must(t, a.Offer(t.Context(), e))
		t.Logf("the first Offer: %s", time.Since(start))
		var took []time.Duration
		for range 11 {
			e++
			must(t, a.Offer(t.Context(), e))
			start := time.Now()
			if n, err := vote.ClaimIfFree(t.Context(), b, e, testClaim); n != taken {
				t.Fatalf("%+v, %v", n, err)
			}
			took = append(took, time.Since(start))
		}
		slices.Sort(took)
		t.Logf("Take: median %s, longest %s", took[5], took[10])

		// Kill the server immediately after a claim.
		r.kill()
		wantError(t, b.Claim(t.Context(), e, testClaim), "check that the server is running")
		r.start(t)
		var n vote.StoredState
		wait.Until(t, time.Minute, "the server answers", func() bool {
			var err error
			n, err = vote.Read(t.Context(), b, e)
			return err == nil
		})
		if n != taken {
			t.Errorf("vote after a server restart = %+v, want the earlier claim", n)
		}

		must(t, r.cmd.Process.Signal(syscall.SIGSTOP))
		wait.Until(t, time.Minute, "a call ends with its context", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			return b.Claim(ctx, e, vote.Claim{By: "node2"}) != nil
		})
		must(t, r.cmd.Process.Signal(syscall.SIGCONT))
		b.clockSkew = -24 * time.Hour
		if n, err := vote.Read(t.Context(), b, e); n != taken {
			t.Errorf("Read after a server hang and with a skewed clock = %+v, %v; want the earlier claim", n, err)
		}

		_, err := vote.Read(t.Context(), newTestStore(t, strings.Replace(r.address, "/votes/", "/none/", 1)), e)
		wantError(t, err, "create the bucket")
		must(t, os.WriteFile(b.credentialsFile(), []byte(strings.Replace(testCredentials, "hush", "hush2", 1)), 0o600))
		wantError(t, b.Check(t.Context()), "a valid access key")
	})
}

func TestRealServersWithoutConditionalPut(t *testing.T) {
	forEachServer(t, "PICKET_S3_UNFIT", func(t *testing.T, r *realServer) {
		var err error
		for e := range vote.Epoch(50) {
			err = newTestStore(t, r.address).Offer(t.Context(), e)
			wantError(t, err, noConditionalPutAdvice)
		}
		t.Log(err)
	})
}
