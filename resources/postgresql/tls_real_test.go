//go:build integration && slow

package postgresql

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"net"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

const encryptedStreams = "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where state = 'streaming' and ssl"

// installCertificate gives the node a certificate of the user's, from a CA that nobody knows.
func (m *testNode) installCertificate(name string, caKey crypto.Signer, notAfter time.Time) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	m.p.must(err)
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: notAfter},
		&x509.Certificate{Subject: pkix.Name{CommonName: "CA"}}, key.Public(), caKey)
	m.p.must(err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	m.p.must(err)
	for file, block := range map[string]*pem.Block{"mine.crt": {Type: "CERTIFICATE", Bytes: cert}, "mine.key": {Type: "PRIVATE KEY", Bytes: der}} {
		_, err = writeFileIn(m.db.dataDir, file, string(pem.EncodeToMemory(block)), 0o600)
		m.p.must(err)
	}
	m.sql("select pg_reload_conf()")
}

// dialTLS opens an unverified TLS connection to the server a.
func dialTLS() (*tls.Conn, error) {
	c, err := net.Dial("tcp", "127.0.0.1:5432")
	if err != nil {
		return nil, err
	}
	request, _ := (&pgproto3.SSLRequest{}).Encode(nil)
	_, _ = c.Write(request) // The handshake reports any error.
	_, _ = c.Read(make([]byte, 1))
	t := tls.Client(c, &tls.Config{InsecureSkipVerify: true})
	return t, t.Handshake()
}

// awaitCertificate waits until clients see the given name, and checks that the standby can then connect again.
func (p *testPair) awaitCertificate(name string) {
	p.Helper()
	p.tendUntil("clients see "+name, func() bool {
		c, err := dialTLS()
		if err != nil {
			return false
		}
		defer c.Close()
		return strings.Contains(c.ConnectionState().PeerCertificates[0].Subject.CommonName, name)
	})
	old := p.a.sql("select pid, pg_terminate_backend(pid) from pg_stat_replication")
	p.tendUntil("a new encrypted stream", func() bool { return p.a.sql(encryptedStreams+" and pid || ' t' <> '"+old+"'") == "1" })
}

// TestReplicationWithEachCertificate goes from a server without TLS through certificates that no CA file could verify.
func TestReplicationWithEachCertificate(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a := p.a
		p.awaitCertificate("") // Debian's snakeoil certificate, if the package has made one
		a.appendToConf("ssl = off\nssl_ca_file = 'missing'")
		p.sh("sed -i '1i hostssl all postgres 127.0.0.1 255.255.255.255 trust' " + a.db.configDir + "/pg_hba.conf")
		p.awaitCertificate("picket")
		if _, err := pgconn.Connect(p.ctx(), "host=127.0.0.1 sslmode=require user=postgres"); sqlState(err) != "28000" {
			p.Errorf("a rule that had no effect without TLS: %v", err)
		}
		password, err := a.db.readPassword()
		p.must(err)
		for _, target := range []string{"replication=true", "dbname=postgres"} {
			_, err := pgconn.Connect(p.ctx(), "host=127.0.0.1 sslmode=disable user="+remoteRole+" password="+password+" "+target)
			if sqlState(err) != "28000" {
				p.Errorf("without TLS, %s: %v", target, err)
			}
		}

		p.Log("the user enables TLS step by step, with a certificate that has expired, and then renews it")
		caKey, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
		p.must(err)
		a.installCertificate("expired", caKey, time.Unix(1, 0))
		for _, setting := range []string{"ssl_ca_file = ''", "ssl_cert_file = 'mine.crt'", "ssl_key_file = 'mine.key'", "ssl = on"} {
			a.sql("alter system set " + setting)
			a.tend()
		}
		p.awaitCertificate("expired")
		a.installCertificate("renewed", caKey, time.Now().Add(time.Hour))
		p.awaitCertificate("renewed")
		if got := p.b.sql("show primary_conninfo"); !strings.Contains(got, "channel_binding=require") {
			p.Errorf("the standby connects with %s", got)
		}

		p.Log("a certificate without channel binding is unsafe, but does not stop the replication")
		_, edKey, err := ed25519.GenerateKey(nil)
		p.must(err)
		a.installCertificate("edwards", edKey, time.Now().Add(time.Hour))
		p.awaitCertificate("edwards")
		if o := a.db.Examine(p.ctx()); o == nil || !o.Unsafe || !strings.Contains(o.Text, "channel binding") {
			p.Errorf("Examine: %+v", o)
		}
	})
}

// TestUpgradeEncryptsRunningStream gives a standby the unencrypted connection of version 0.4.
func TestUpgradeEncryptsRunningStream(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	p.view.Format = state.RulePrivateReplication.Format() - 1
	a, b := p.start(0).a, p.b
	old := *b.db.standby.link.info
	old.ChannelBinding, old.host = "", "127.0.0.1"
	p.must(b.db.configure(b.View(), roleConfig{upstream: old.connString(b.db.picketDir, standbyOptions, "application_name=b sslmode=disable")}))
	b.db.standby.reset()
	wait.Until(p, time.Minute, "an older standby can stream without TLS", func() bool { return a.sql(strings.Replace(encryptedStreams, "and ssl", "and not ssl", 1)) == "1" })
	started := b.report().StartedAt
	p.tendUntil("the stream is encrypted", func() bool { return a.sql(encryptedStreams) == "1" })
	if b.report().StartedAt != started || !strings.Contains(b.sql("show primary_conninfo"), "channel_binding=require") {
		t.Error("the standby was restarted, or does not verify the primary")
	}
}

// TestImpostorIsRejected lets libpq and picket's own probe connect to stand-ins for the primary.
func TestImpostorIsRejected(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	text, err := newCertificate()
	p.must(err)
	cert, err := tls.X509KeyPair([]byte(text), []byte(text))
	p.must(err)
	startTLS := func(c net.Conn) net.Conn {
		_, _ = c.Write([]byte("S"))
		return tls.Server(c, &tls.Config{Certificates: []tls.Certificate{cert}})
	}
	o := *p.b.db.standby.link.info
	respond := func(c net.Conn, messages ...pgproto3.BackendMessage) {
		backend := pgproto3.NewBackend(c, c)
		_, _ = backend.ReceiveStartupMessage()
		for _, m := range messages {
			backend.Send(m)
		}
		_ = backend.Flush()
		answer := make([]byte, 1000)
		if n, _ := c.Read(answer); bytes.Contains(answer[:n], []byte(o.Password)) || bytes.Contains(answer[:n], []byte("select")) {
			t.Errorf("the impostor has received %q", answer[:n])
		}
	}
	admit := []pgproto3.BackendMessage{&pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'}}
	for name, serve := range map[string]func(net.Conn){
		"offers no TLS":         func(c net.Conn) { _, _ = c.Write([]byte("N")); respond(c, admit...) },
		"admits everybody":      func(c net.Conn) { respond(startTLS(c), admit...) },
		"asks for the password": func(c net.Conn) { respond(startTLS(c), &pgproto3.AuthenticationCleartextPassword{}) },
		"relays": func(c net.Conn) {
			if primary, err := dialTLS(); err == nil {
				defer primary.Close()
				c = startTLS(c)
				go func() { _, _ = io.Copy(c, primary) }()
				_, _ = io.Copy(primary, c)
			}
		},
	} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		p.must(err)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
				_, _ = io.ReadFull(c, make([]byte, 8)) // the request for TLS
				serve(c)
				_ = c.Close()
			}
		}()
		o := o
		o.host, o.Port, _ = net.SplitHostPort(ln.Addr().String())
		connect := func() (libpq, probe error) {
			argv := asPostgres(p.binDir+"/psql", "-Xwc", "select 1", o.connString(p.b.db.picketDir, resyncOptions, "dbname=postgres"))
			return osexec.CommandContext(p.ctx(), argv[0], argv[1:]...).Run(), o.tryConnection(p.ctx(), o.host, "dbname=postgres")
		}
		if libpq, probe := connect(); libpq == nil || probe == nil {
			t.Errorf("an impostor that %s: libpq: %v; probe: %v", name, libpq, probe)
		}
		if o.ChannelBinding = bindingImpossible; name == "relays" {
			p.must(errors.Join(connect())) // The relay itself works.
		}
		p.must(ln.Close())
		<-done
	}
}
