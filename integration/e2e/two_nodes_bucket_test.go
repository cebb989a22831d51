//go:build integration && slow

package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	bucketAddress = "s3:https://192.168.60.250:9000/votes/demo?ca=/etc/picket/minio.crt"
	bucketKey     = "aws_access_key_id=picket\naws_secret_access_key=hushhushhush\n"
	minioDir      = netlab.NodeLabDir + "/shared/minio"
)

// minioServer is a real S3 server on the lab's client.
type minioServer struct {
	signals chan os.Signal
	lab     *netlab.Lab
	kill    func()
}

func credentialsFile(lab *netlab.Lab, node string) string {
	return filepath.Join(lab.Dir(), "nodes", node, "etc", "witness.credentials")
}

// install copies the server into the lab and creates its bucket and certificate. It gives each node that
// certificate and the access key.
func (m *minioServer) install(c *cluster.Cluster, program string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	own := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{{192, 168, 60, 250}}}
	der, err1 := x509.CreateCertificate(rand.Reader, own, own, &key.PublicKey, key)
	secret, err2 := x509.MarshalPKCS8PrivateKey(key)
	binary, err3 := os.ReadFile(program)
	dir, cert := filepath.Join(c.Lab.Dir(), "shared", "minio"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	err = errors.Join(err1, err2, err3,
		os.MkdirAll(dir+"/data/votes", 0o700),
		os.WriteFile(dir+"/minio", binary, 0o700),
		os.WriteFile(dir+"/public.crt", cert, 0o600),
		os.WriteFile(dir+"/private.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
	for _, n := range c.Nodes {
		file := credentialsFile(c.Lab, n)
		err = errors.Join(err, os.WriteFile(file, []byte(bucketKey), 0o600), os.WriteFile(filepath.Dir(file)+"/minio.crt", cert, 0o644))
	}
	m.lab, m.signals = c.Lab, make(chan os.Signal)
	return err
}

// start runs the server until m.kill is called or the lab is closed.
func (m *minioServer) start() {
	done := make(chan struct{})
	m.kill = func() { m.signals <- syscall.SIGKILL; <-done }
	go func() {
		defer close(done)
		null, _ := os.OpenFile(os.DevNull, os.O_RDWR, 0)
		defer null.Close()
		_, _ = m.lab.Exec(context.Background(), netlab.Client,
			[]string{minioDir + "/minio", "server", "--certs-dir", minioDir, minioDir + "/data"},
			[]string{"HOME=/run", "MINIO_ROOT_USER=picket", "MINIO_ROOT_PASSWORD=hushhushhush", "MINIO_UPDATE=off", "MINIO_BROWSER=off"},
			[3]*os.File{null, null, null}, m.signals)
	}()
}

// suspend pauses the server until resume is called.
func (m *minioServer) suspend() (resume func()) {
	m.signals <- syscall.SIGSTOP
	return func() { m.signals <- syscall.SIGCONT }
}

// assertWitnessFailsFor waits until every node reports that exactly the given nodes cannot use the witness
// store, with a text that contains remedy. Each status must promise to survive the loss of a node only if its
// peer could claim the witness vote. There must have been no move, election, outage or fencing.
func (s *scenario) assertWitnessFailsFor(remedy string, nodes ...string) {
	s.Helper()
	for _, asked := range s.Nodes {
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			st, err := s.StatusFromNode(s.ctx, asked)
			if err != nil || len(st.Survives.Nodes) != 2 {
				return asked + " answers", nil
			}
			for i, n := range st.Survives.Nodes {
				c, reported := st.FindCondition("WITNESS_FAILS", n.Node+":"+bucketAddress)
				if fails := slices.Contains(nodes, n.Node); reported != fails || reported && !strings.Contains(c.Text, remedy) || st.Survives.Nodes[1-i].OK == fails {
					return asked + " tells how " + n.Node + " stands; " + st.Summary() + "; " + c.Text, nil
				}
			}
			return "", nil
		}))
	}
	out, err := s.PicketQuiet(s.ctx, s.owner, "status")
	s.must(err)
	s.Logf("%s", out.Stdout)
	st, err := s.Status(s.ctx)
	s.must(err)
	s.assertNotMoved(st)
	s.assertNoElection(st)
	s.assertNoOutage()
	s.assertNoFencing()
}

// TestTwoMachinesAndABucket checks a two-node cluster whose witness vote is stored in an S3 bucket. The cluster
// is created before the server runs and before the nodes have its access key.
func TestTwoMachinesAndABucket(t *testing.T) {
	servers := filepath.SplitList(os.Getenv("PICKET_S3_SERVERS"))
	i := slices.IndexFunc(servers, func(p string) bool { return filepath.Base(p) == "minio" })
	if i < 0 {
		t.Skip("needs MinIO, which Debian does not package: name the program in PICKET_S3_SERVERS")
	}
	var m minioServer
	tc := newCluster(t, withTwoNodes(bucketAddress), func(o *cluster.Options) {
		o.BeforeApply = func(ctx context.Context, c *cluster.Cluster) error {
			out, _ := c.PicketQuiet(ctx, c.Nodes[0], "status")
			if t.Log(out.Stdout); !strings.Contains(out.Stdout, "witness.credentials") {
				t.Error("picket status does not mention witness.credentials")
			}
			if err := m.install(c, servers[i]); err != nil {
				return err
			}
			m.start()
			_, err := c.Await(ctx, settleTimeout, func(st cluster.Status) string {
				if st.Quorum.Reachable < 3 {
					return "there are three votes"
				}
				return ""
			})
			return err
		}
	})
	tc.runScenario("server-hangs", func(s *scenario) {
		resume := m.suspend()
		defer resume()
		s.assertWitnessFailsFor("check that the server is running", s.Nodes...)
		resume()
		s.assertWitnessFailsFor("")
	})
	tc.runScenario("server-is-killed", func(s *scenario) {
		m.kill()
		func() {
			defer m.start()
			s.assertWitnessFailsFor("check that the server is running", s.Nodes...)
		}()
		s.assertWitnessFailsFor("")
	})
	tc.runTwoNodeScenarios(func(string) string { return bucketAddress })
	tc.runScenario("claim-outlasts-the-server", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
		s.must(s.Lab.SetPower(s.ctx, s.peer(), false))
		m.kill()
		func() {
			defer m.start()
			s.must(s.Lab.SetPower(s.ctx, s.owner, true))
			s.assertWaitsWithoutQuorum(s.owner, "VOTE_NOT_FOUND")
		}()
		s.assertWaitsWithoutQuorum(s.owner, "OTHER_WENT_ON")
	})
	tc.runScenario("standby-has-a-wrong-key", func(s *scenario) {
		restoreKey := func() { s.must(os.WriteFile(credentialsFile(s.Lab, s.peer()), []byte(bucketKey), 0o600)) }
		defer restoreKey()
		s.must(os.WriteFile(credentialsFile(s.Lab, s.peer()), []byte(strings.Replace(bucketKey, "hush", "loud", 1)), 0o600))
		s.assertWitnessFailsFor("put a valid access key", s.peer())
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.assertWaitsWithoutQuorum(s.peer(), "VOTE_NOT_FOUND")
		s.assertNoPowerCommands("")
		restoreKey()
		s.awaitFailover()
	})
	tc.runScenario("owner-has-no-key", func(s *scenario) {
		defer func() { s.must(os.WriteFile(credentialsFile(s.Lab, s.owner), []byte(bucketKey), 0o600)) }()
		s.must(os.Remove(credentialsFile(s.Lab, s.owner)))
		s.assertWitnessFailsFor("the lines aws_access_key_id=", s.owner)
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
	})
	tc.runScenario("to-other-witnesses-and-back", func(s *scenario) {
		s.changeWitness("bmc", "BMC of "+s.owner)
		s.must(os.Chmod(credentialsFile(s.Lab, s.peer()), 0o644))
		if output := s.runPicketRefused(s.owner, "witness", "use", bucketAddress); !strings.Contains(output, s.peer()) || !strings.Contains(output, "chmod 600") {
			s.Errorf("of a key that all may read it said: %s", output)
		}
		s.must(os.Chmod(credentialsFile(s.Lab, s.peer()), 0o600))
		s.changeWitness(bucketAddress, bucketAddress)
		defer m.suspend()()
		s.changeWitness(tc.startWitnessServer().Address, witnessServerStore)
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		s.awaitFailover()
	})
}
