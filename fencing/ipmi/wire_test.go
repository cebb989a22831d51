package ipmi

import (
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/crypto"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// relay simulates a hostile network between the client and the BMC. It forwards every packet, and lets a test
// inject packets to the client before and after each genuine response.
type relay struct {
	front   net.PacketConn
	mu      sync.Mutex
	console net.Addr
	wg      sync.WaitGroup
}

// dialBMC returns a new socket for the client to send to, and a connection to the BMC.
func (r *fixture) dialBMC() (front net.PacketConn, back net.Conn) {
	r.t.Helper()
	back, err := r.net.Dial(r.t.Context(), "udp", r.bmc.Addr().String())
	if err != nil {
		r.t.Fatal(err)
	}
	return r.net.ListenPacket(), back
}

func newRelay(t *testing.T, front net.PacketConn, back net.Conn, before, after func(genuine []byte) [][]byte) *relay {
	t.Helper()
	r := &relay{front: front}
	send := func(ps ...[]byte) {
		r.mu.Lock()
		to := r.console
		r.mu.Unlock()
		for _, p := range ps {
			if to != nil {
				_, _ = front.WriteTo(p, to)
			}
		}
	}
	r.wg.Go(func() {
		buf := make([]byte, 4096)
		for {
			n, from, err := front.ReadFrom(buf)
			if err != nil {
				return
			}
			r.mu.Lock()
			r.console = from
			r.mu.Unlock()
			_, _ = back.Write(buf[:n])
		}
	})
	r.wg.Go(func() {
		buf := make([]byte, 4096)
		for {
			n, err := back.Read(buf)
			if err != nil {
				return
			}
			p := append([]byte(nil), buf[:n]...)
			send(before(p)...)
			send(p)
			send(after(p)...)
		}
	})
	t.Cleanup(func() { front.Close(); back.Close(); r.wg.Wait() })
	return r
}

func (r *fixture) useRelay(before, after func([]byte) [][]byte) {
	r.t.Helper()
	front, back := r.dialBMC()
	rel := newRelay(r.t, front, back, before, after)
	r.opts.Port = uint16(rel.front.LocalAddr().(*net.UDPAddr).Port)
	r.dev = r.newDevice()
}

func noPackets([]byte) [][]byte { return nil }

// ipmbResponse builds a response message with valid checksums (IPMI 2.0 section 13.8).
func ipmbResponse(netFn, seq, cmd byte, data ...byte) []byte {
	sum := func(b []byte) (s byte) {
		for _, x := range b {
			s -= x
		}
		return s
	}
	m := []byte{0x81, netFn << 2, 0, 0x20, seq << 2, cmd, 0}
	m[2] = sum(m[:2])
	m = append(m, data...)
	return append(m, sum(m[3:]))
}

// forgedOffPackets returns "power is off" responses for every possible sequence number, in each clear-text
// format that go-ipmi's client accepts.
func forgedOffPackets() (all [][]byte) {
	off := []byte{0x60, 0x00, 0x40} // Get Chassis Status: bit 0 of the first byte is "power is on"
	for seq := byte(0); seq < 64; seq++ {
		m := ipmbResponse(0x01, seq, 0x01, off...)
		v20 := []byte{6, 0, 0xff, 7, 6, 0x00, 0xa3, 0xa2, 0xa1, 0xa0, 9, 0, 0, 0, byte(len(m)), 0}
		v15 := []byte{6, 0, 0xff, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, byte(len(m))}
		all = append(all, append(v20, m...), append(v15, m...))
	}
	return all
}

// TestForgedOffIsNotBelieved checks that unauthenticated "off" responses are ignored and do not disrupt the
// session.
func TestForgedOffIsNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{LieOK: true})
		lies := forgedOffPackets()
		r.useRelay(func([]byte) [][]byte { return lies }, noPackets)
		rep := r.power(fencing.OpOff, 1500*time.Millisecond, openGate)
		if rep.Outcome == fencing.OutcomeOff || rep.OffReadings > 0 || rep.AlreadyOff {
			t.Errorf("a forged off status was accepted: %+v", rep)
		}
		if rep.Sent == 0 {
			t.Errorf("no command was sent while forged packets were arriving: %+v", rep)
		}
	})
}

// TestMalformedPacketsAreDropped checks that fencing succeeds if each genuine response is preceded by packets
// that made go-ipmi's client panic.
func TestMalformedPacketsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		var malformed [][]byte
		for _, n := range []int{0, 1, 15, 16, 17, 31, 33, 47} {
			p := []byte{6, 0, 0xff, 7, 6, 0xc0, 0xa3, 0xa2, 0xa1, 0xa0, 9, 0, 0, 0, byte(n), 0}
			p = append(p, make([]byte, n)...)
			malformed = append(malformed, p, append(append([]byte(nil), p...), make([]byte, 32)...))
		}
		for _, n := range []int{0, 1, 4, 13, 14, 15} {
			malformed = append(malformed, append([]byte{6, 0, 0xff, 7, 6, 0xc0, 1, 1, 1, 1, 1, 1, 1, 1, 255, 255}, 0)[:n])
		}
		for _, typ := range []byte{0x11, 0x13, 0x15, 0x01, 0x02, 0xc1} {
			malformed = append(malformed, []byte{6, 0, 0xff, 7, 6, typ, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0})
		}
		r.useRelay(func([]byte) [][]byte { return malformed }, noPackets)
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	})
}

// TestDuplicatedResponses checks that fencing succeeds on a network that duplicates every response and replays
// old ones.
func TestDuplicatedResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		var mu sync.Mutex
		var old [][]byte
		r.useRelay(func([]byte) [][]byte {
			mu.Lock()
			defer mu.Unlock()
			return old
		}, func(p []byte) [][]byte {
			mu.Lock()
			defer mu.Unlock()
			old = append(old, p)
			return [][]byte{p, p}
		})
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	})
}

// TestRefusedSuite checks that every known form of a refusal of the cipher suite leads to the option that selects another.
func TestRefusedSuite(t *testing.T) {
	for _, c := range []struct{ status, length byte }{{0x11, 8}, {0x11, 7}, {0x11, 2}, {0x01, 8}, {0x01, 7}} {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t, func(*state.IPMIOpts, *bmcsim.Options) {})
			r.useRelay(func(p []byte) [][]byte {
				if len(p) > offsetData && p[offsetAuthType] == 6 && p[offsetPayloadType] == 0x11 {
					p[offsetLength], p[offsetData+1] = c.length, c.status
				}
				return nil
			}, noPackets)
			r.expect(r.power(fencing.OpOff, time.Minute, openGate), fencing.OutcomeFailed, fencing.IdentityUnproven, 0, "-C 3 or 17", "")
		})
	}
}

// TestDowngradeIsRefused checks that the login fails if a man in the middle downgrades the session to no
// authentication and no encryption.
func TestDowngradeIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(o *state.IPMIOpts, _ *bmcsim.Options) { o.Interval, o.Retries = 100*time.Millisecond, 0 })
		front, back := r.dialBMC()
		var wg sync.WaitGroup
		wg.Go(func() {
			buf := make([]byte, 4096)
			for {
				n, from, err := front.ReadFrom(buf)
				if err != nil {
					return
				}
				_, _ = back.Write(buf[:n])
				_ = back.SetReadDeadline(time.Now().Add(time.Second))
				if n, err = back.Read(buf); err != nil {
					return
				}
				if n > 50 && buf[5] == 0x11 {
					buf[offsetData+16], buf[offsetData+24], buf[offsetData+32] = 0, 0, 0
				}
				_, _ = front.WriteTo(buf[:n], from)
			}
		})
		t.Cleanup(func() { front.Close(); back.Close(); wg.Wait() })
		r.opts.Port = uint16(front.LocalAddr().(*net.UDPAddr).Port)
		r.dev = r.newDevice()
		rep := r.power(fencing.OpOff, 3*time.Second, openGate)
		r.expect(rep, fencing.OutcomeFailed, fencing.IdentityUnproven, 0, "weaker algorithms", "")
	})
}

func TestPrivilegeAndSuite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(o *state.IPMIOpts, b *bmcsim.Options) { b.OperatorOnly, b.Suites = true, []int{3}; o.Suite = 3 })
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
		r.opts.Privilege = Administrator
		r.dev = r.newDevice()
		if _, err := r.dev.Verify(t.Context()); call.FaultOf(err) != call.FaultPrivilege {
			t.Errorf("privilege: %v", err)
		}
		r.opts.Privilege, r.opts.Suite = Operator, 17
		r.dev = r.newDevice()
		if _, err := r.dev.Verify(t.Context()); call.FaultOf(err) != call.FaultSuite {
			t.Errorf("suite: %v", err)
		}
		r.opts.Suite = 0x0f
		r.dev = r.newDevice()
		if _, err := r.dev.Verify(t.Context()); call.FaultOf(err) != call.FaultSuite {
			t.Errorf("Verify with an unsupported cipher suite = %v, want FaultSuite", err)
		}
	})
}

// recordingConn is a net.Conn that records the packets written to it.
type recordingConn struct {
	net.Conn
	out [][]byte
}

func (t *recordingConn) Write(p []byte) (int, error) { t.out = append(t.out, p); return len(p), nil }
func (t *recordingConn) Close() error                { return nil }

func newSessionConn(tb testing.TB) (*guardedConn, *recordingConn) {
	alg, err := suiteAlgorithms(17)
	if err != nil {
		tb.Fatal(err)
	}
	t := &recordingConn{}
	key := make([]byte, 32)
	return &guardedConn{Conn: t, alg: alg, password: "p", phase: phaseSession, k1: key, k2: key}, t
}

// encryptedRequest builds an encrypted IPMB request as go-ipmi's client does.
func encryptedRequest(tb testing.TB, w *guardedConn, netFn, cmd byte, data ...byte) []byte {
	m := append([]byte{0x20, netFn << 2, 0, 0x81, 4, cmd}, data...)
	enc, err := crypto.EncryptAESPayload(append(m, 0), w.k2, make([]byte, 16))
	if err != nil {
		tb.Fatal(err)
	}
	p := []byte{6, 0, 0xff, 7, 6, 0xc0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0}
	binary.LittleEndian.PutUint16(p[offsetLength:], uint16(len(enc)))
	return append(p, enc...)
}

// TestPowerNeedsPermission checks that each call to arm allows exactly one power command, and only the one with
// the armed control.
func TestPowerNeedsPermission(t *testing.T) {
	w, out := newSessionConn(t)
	down, reset := encryptedRequest(t, w, 0x00, 0x02, 0x00), encryptedRequest(t, w, 0x00, 0x02, 0x03)
	status := encryptedRequest(t, w, 0x00, 0x01)
	write := func(p []byte, ok bool) {
		t.Helper()
		if _, err := w.Write(p); (err == nil) != ok {
			t.Errorf("wrote %v: %v", ok, err)
		}
	}
	write(status, true)
	write(down, false)
	w.allowOnePowerCommand(chassis.ChassisControlPowerDown)
	write(reset, false)
	write(down, true)
	write(down, false) // a retransmission
	w.allowOnePowerCommand(chassis.ChassisControlPowerDown)
	if w.revokePowerPermission() != 1 {
		t.Error("disarm did not report exactly one written command")
	}
	write(down, false)
	if w.Forbid() != 1 || w.allowOnePowerCommand(chassis.ChassisControlPowerDown) {
		t.Error("Forbid did not report exactly one command, or arm succeeded after Forbid")
	}
	write(down, false)
	write(status, true) // other commands, such as the logout, are still allowed
	clear := append([]byte(nil), down...)
	clear[5] = 0
	write(clear, false)
	w.shutdown()
	w.shutdown()
	write(status, false)
	if len(out.out) != 3 {
		t.Errorf("%d packets were sent, want 3", len(out.out))
	}
}

// FuzzAccept checks that no datagram causes a panic in any phase, and that none is accepted in a session
// without a valid authentication code.
func FuzzAccept(f *testing.F) {
	for _, p := range forgedOffPackets()[:4] {
		f.Add(p, uint8(phaseSession))
	}
	f.Add([]byte{6, 0, 0xff, 7, 6, 0x13, 0, 0, 0, 0, 0, 0, 0, 0, 40, 0}, uint8(phaseRAKP2))
	f.Fuzz(func(t *testing.T, p []byte, ph uint8) {
		w, _ := newSessionConn(t)
		w.phase = phase(ph % 6)
		w.rakp1 = p
		ok := w.acceptDatagram(p)
		if ok && w.phase == phaseSession {
			t.Fatalf("accepted %x", p)
		}
		if ok && w.phase != phaseSession { // an accepted packet must not make the client's parser panic
			_ = (&types.Rmcp{}).Unpack(p)
		}
		_, _ = w.Write(p)
	})
}
