package names

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/wait"
)

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const bmcName = "bmc1.example.net"

// fakeDNS is a name server on the loopback interface that knows only bmcName. mode selects how it handles
// queries.
type fakeDNS struct {
	net.PacketConn
	mode atomic.Value // "answers", "silent" or "denies"
}

func startFakeDNS(t *testing.T) *fakeDNS {
	t.Helper()
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &fakeDNS{PacketConn: c}
	s.mode.Store("answers")
	done := make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 512)
		for {
			n, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			if b := s.respond(buf[:n]); b != nil {
				_, _ = c.WriteTo(b, from)
			}
		}
	}()
	t.Cleanup(func() { _ = c.Close(); <-done })
	return s
}

func (s *fakeDNS) respond(question []byte) []byte {
	var m dnsmessage.Message
	mode := s.mode.Load()
	if m.Unpack(question) != nil || mode == "silent" {
		return nil
	}
	m.Response, m.Additionals = true, nil
	q := m.Questions[0]
	switch {
	case mode == "denies" || q.Name.String() != bmcName+".":
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 1},
			Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
		}}
	}
	b, _ := m.Pack()
	return b
}

// openCache opens a cache that resolves names through s.
func (s *fakeDNS) openCache(t *testing.T, file string) *Cache {
	b := Open(file, slog.New(slog.DiscardHandler))
	b.resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, "udp", s.LocalAddr().String())
		if err == nil { // an abandoned query would otherwise run until its timeout
			context.AfterFunc(t.Context(), func() { _ = c.Close() })
		}
		return c, err
	}}
	return b
}

// dialingDevice is a device that passes a check whenever it can connect to its address.
type dialingDevice struct {
	device.NoLogin
	params device.Params
	addr   string
	id     fencing.Identity
}

func (dialingDevice) Describe() string { return "a device" }

func (p dialingDevice) Verify(ctx context.Context) (fencing.Status, error) {
	c, err := p.params.Connect(ctx, "tcp", p.addr)
	if err != nil {
		return fencing.Status{}, err
	}
	return fencing.Status{Identity: p.id}, c.Close()
}

func (p dialingDevice) Power(context.Context, fencing.Op, fencing.Gate) fencing.Report {
	return fencing.Report{}
}

// nearDeadline is a context whose deadline is always close, but which is done only when its parent is.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(200 * time.Millisecond), true }

// TestCachedAddressIsUsedWithoutDNS checks that the address of a device with a verified identity is used while
// DNS fails, even after a restart.
func TestCachedAddressIsUsedWithoutDNS(t *testing.T) {
	dns := startFakeDNS(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	file := filepath.Join(t.TempDir(), "devices.json")
	check := func(d state.FenceDevice, id fencing.Identity) error {
		t.Helper()
		b := dns.openCache(t, file) // reopen the cache each time, as a restart would
		dev := b.WrapMaker(func(_ state.FenceDevice, params device.Params) device.Device {
			return dialingDevice{params: params, addr: net.JoinHostPort(bmcName, port), id: id}
		}, func(d state.FenceDevice) device.Info { return device.Info{Certified: d.IPMI == nil} })(d, device.Params{})
		ctx := wait.Context(t, time.Minute)
		if dns.mode.Load() == "silent" && d.IPMI != nil {
			ctx = nearDeadline{ctx} // This lookup is expected to time out.
		}
		_, err := dev.Verify(ctx)
		return err
	}
	redfish := state.FenceDevice{Other: &state.Other{Kind: "redfish", Trusted: true}}
	trusted := state.FenceDevice{IPMI: &state.IPMIOpts{TrustIdentity: true}}
	if err := check(redfish, fencing.IdentityUnproven); err != nil {
		t.Fatal(err)
	}
	dns.mode.Store("denies")
	if err := check(redfish, fencing.IdentityMatched); !strings.HasPrefix(ExplainLookupError(err), "DNS cannot resolve that name") {
		t.Errorf("Verify = %v, want a DNS error: the address of an unverified device must not be cached", err)
	}
	dns.mode.Store("answers")
	if err := check(redfish, fencing.IdentityMatched); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"silent", "denies"} {
		dns.mode.Store(mode)
		if err := check(redfish, fencing.IdentityMatched); err != nil {
			t.Errorf("the cached address was not used in DNS mode %s: %v", mode, err)
		}
	}
	dns.mode.Store("silent")
	if err := check(trusted, fencing.IdentityTrusted); !strings.HasPrefix(ExplainLookupError(err), "DNS does not answer") {
		t.Errorf("Verify = %v, want a DNS timeout: a BMC with a trusted, unverified identity must not be used at a cached address", err)
	}
	if err := os.WriteFile(file, []byte(`{"bmc1.exa`), 0o600); err != nil {
		t.Fatal(err)
	}
	dns.mode.Store("answers")
	if err := check(redfish, fencing.IdentityMatched); err != nil {
		t.Errorf("Verify failed with a truncated cache file: %v", err)
	}
	dns.mode.Store("denies")
	if err := check(redfish, fencing.IdentityMatched); err != nil {
		t.Errorf("the truncated cache file was not rewritten: %v", err)
	}
}

// TestExplainLookupError checks that errors other than failed lookups are not blamed on DNS.
func TestExplainLookupError(t *testing.T) {
	if got := ExplainLookupError(errors.New("no route")); got != "" {
		t.Error(got)
	}
}

// TestNameServers checks that the name servers come from resolv.conf, or from systemd-resolved if resolv.conf
// lists only its stub.
func TestNameServers(t *testing.T) {
	root := t.TempDir()
	write := func(file, text string) {
		err := errors.Join(os.MkdirAll(filepath.Dir(root+file), 0o755), os.WriteFile(root+file, []byte(text), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for _, a := range readNameServers(root) {
			got = append(got, a.String())
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	expect()
	write("/run/systemd/resolve/resolv.conf", "nameserver 192.168.60.200\n")
	write("/etc/resolv.conf", "# by systemd\nnameserver 127.0.0.53\noptions edns0\n")
	expect("192.168.60.200")
	write("/etc/resolv.conf", "nameserver 10.0.0.1\nnameserver fe80::1%eth0\nnameserver\nsearch example.net\n")
	expect("10.0.0.1", "fe80::1")
}

// TestNotInHostsFile checks that names in /etc/hosts are recognized as not needing a name server.
func TestNotInHostsFile(t *testing.T) {
	root := t.TempDir()
	text := "127.0.0.1 localhost\n10.20.30.101\tBMC1.example.net bmc1 # bmc2\n"
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.WriteFile(root+"/etc/hosts", []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
	if got := notInHostsFile(root, []string{"bmc1", "bmc1.example.net", "bmc2"}); !slices.Equal(got, []string{"bmc2"}) {
		t.Errorf("got %v", got)
	}
}

// TestDialCachesConfirmedAddress checks that Dial caches an address only after the caller has confirmed the
// peer's identity.
func TestDialCachesConfirmedAddress(t *testing.T) {
	dns, file := startFakeDNS(t), filepath.Join(t.TempDir(), "devices.json")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for i, step := range []struct {
		dns           string
		found, proves bool
	}{{"answers", true, false}, {"denies", false, false}, {"answers", true, true}, {"denies", true, false}} {
		dns.mode.Store(step.dns)
		c, confirm, err := dns.openCache(t, file).Dial(t.Context(), "tcp", net.JoinHostPort(bmcName, port))
		if (err == nil) != step.found {
			t.Fatalf("step %d: %v", i, err)
		}
		if err == nil {
			_ = c.Close()
		}
		if step.proves {
			confirm()
		}
	}
}
