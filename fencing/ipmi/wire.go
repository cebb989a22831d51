package ipmi

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/crypto"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing/device"
)

// phase is the protocol step of the packet that was written last. It determines which packets may be read.
type phase int

const (
	phaseNone    phase = iota
	phaseCaps          // Get Channel Authentication Capabilities, in IPMI 1.5 format
	phaseOpen          // RMCP+ Open Session
	phaseRAKP2         // waiting for RAKP message 2
	phaseRAKP4         // waiting for RAKP message 4
	phaseSession       // session established; all packets are encrypted and authenticated
)

// Offsets in an RMCP+ packet, counted from the start of the RMCP header (IPMI 2.0 table 13-8).
const (
	offsetAuthType    = 4
	offsetPayloadType = 5 // also holds the session flags
	offsetLength      = 14
	offsetData        = 16
	sessionHeaderLen  = offsetData - offsetAuthType

	flagsSession = 0xc0 // encrypted and authenticated
)

var (
	errNotArmed   = errors.New("the power command was not authorized")
	errSuppressed = errors.New("the packet was suppressed")
)

// guardedConn wraps the UDP socket of go-ipmi's client and compensates for the following weaknesses of that
// client:
//
//   - The client accepts any datagram with the right command and six-bit sequence number, without
//     authentication, so a single forged packet could report "off". guardedConn follows the handshake, derives
//     the same keys, and passes on only packets with a valid authentication code.
//   - A ciphertext that is not a whole number of blocks makes the client panic in its own goroutine, where the
//     panic cannot be recovered. guardedConn passes on only packets that decrypt.
//   - A response that arrives after its request was retransmitted would be mistaken for the response to the
//     next step of the handshake. guardedConn passes on only the expected type of packet.
//   - The client retransmits unanswered requests automatically. guardedConn allows one Chassis Control packet
//     for each call to arm, so that every command has passed the gate, and it blocks any control other than the
//     armed one.
type guardedConn struct {
	net.Conn
	alg      algorithms
	password string

	mu            sync.Mutex
	observed      connObservations
	phase         phase
	lastHandshake []byte // the last handshake packet, to detect retransmissions
	rakp1         []byte // payload of the RAKP message 1 that was sent
	k1, k2        []byte
	armed         bool
	armedControl  chassis.ChassisControl
	commandsSent  int // number of power commands written
	forbidden     bool
	closed        bool
}

// connObservations holds what a guardedConn has observed. The client's errors do not provide this information,
// because the client flattens the causes of a failed handshake into a string.
type connObservations struct {
	inSession     bool
	heard         bool                 // a usable response arrived
	repeated      bool                 // a handshake packet was retransmitted
	suiteMismatch bool                 // the BMC offered algorithms other than the requested ones
	timedOut      bool                 // the most recent read timed out
	status        types.RmcpStatusCode // status in the most recent handshake response
	err           error                // the most recent socket error other than a timeout
}

// algorithms holds the algorithms that make up a cipher suite (IPMI 2.0 table 22-20).
type algorithms struct {
	auth  types.AuthAlg
	integ types.IntegrityAlg
	crypt types.CryptAlg
}

// dialer opens the single socket of one login. It replaces go-ipmi's own dialing, which supports neither
// contexts nor IPv6 addresses.
type dialer struct {
	ctx    context.Context
	addr   string
	params device.Params
	w      *guardedConn
}

// Dial implements golang.org/x/net/proxy.Dialer. It ignores its arguments and always connects to d.addr.
func (d *dialer) Dial(string, string) (net.Conn, error) {
	c, err := d.params.Connect(d.ctx, "udp", d.addr)
	if err != nil {
		return nil, err
	}
	d.w.mu.Lock()
	defer d.w.mu.Unlock()
	if d.w.closed || d.w.Conn != nil {
		c.Close()
		return nil, net.ErrClosed
	}
	d.w.Conn = c
	return d.w, nil
}

// shutdown closes the socket, if there is one, and prevents a later dial. It may be called more than once.
func (w *guardedConn) shutdown() {
	w.mu.Lock()
	c := w.Conn
	wasClosed := w.closed
	w.closed = true
	w.mu.Unlock()
	if c != nil && !wasClosed {
		c.Close()
	}
}

// Close calls shutdown. It exists for go-ipmi.
func (w *guardedConn) Close() error { w.shutdown(); return nil }

// allowOnePowerCommand allows exactly one Chassis Control packet with the control c. It returns false after Forbid or shutdown.
func (w *guardedConn) allowOnePowerCommand(c chassis.ChassisControl) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || w.forbidden {
		return false
	}
	w.armed, w.armedControl = true, c
	return true
}

// Forbid blocks all further power commands and returns the number that have been written. The socket stays open
// for the logout.
func (w *guardedConn) Forbid() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.armed, w.forbidden = false, true
	return w.commandsSent
}

// revokePowerPermission revokes an unused permission from arm and returns the number of power commands that have been written.
func (w *guardedConn) revokePowerPermission() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.armed = false
	return w.commandsSent
}

// observations returns what the connection has observed so far.
func (w *guardedConn) observations() connObservations {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.observed
	f.inSession = w.phase == phaseSession
	return f
}

// Heard reports whether a usable response has arrived.
func (w *guardedConn) Heard() bool { return w.observations().heard }

// recordError records a socket error, if err is not nil. The caller must hold w.mu.
func (w *guardedConn) recordError(err error) {
	var ne net.Error
	switch {
	case err == nil:
	case errors.As(err, &ne) && ne.Timeout():
		w.observed.timedOut = true
	default:
		w.observed.err = err
	}
}

// Write sends one packet and records the protocol phase. It returns an error for a packet that must not be
// sent.
func (w *guardedConn) Write(p []byte) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer func() { w.recordError(err) }()
	if w.closed {
		return 0, net.ErrClosed
	}
	if len(p) > offsetPayloadType && p[offsetAuthType] != byte(types.AuthTypeRMCPPlus) {
		w.phase = phaseCaps
		return w.Conn.Write(p)
	}
	if len(p) < offsetData {
		return 0, errSuppressed
	}
	switch types.PayloadType(p[offsetPayloadType] & 0x3f) {
	case types.PayloadTypeRmcpOpenSessionRequest:
		w.phase = phaseOpen
	case types.PayloadTypeRAKPMessage1:
		w.phase, w.rakp1 = phaseRAKP2, bytes.Clone(p[offsetData:])
	case types.PayloadTypeRAKPMessage3:
		w.phase = phaseRAKP4
	case types.PayloadTypeIPMI:
		power, err := w.authorizeOutgoingPacket(p)
		if err != nil {
			return 0, err
		}
		w.phase = phaseSession
		n, err = w.Conn.Write(p)
		if power && err == nil {
			w.commandsSent++
		}
		return n, err
	default:
		return 0, errSuppressed
	}
	w.observed.repeated = w.observed.repeated || bytes.Equal(p, w.lastHandshake)
	w.lastHandshake = bytes.Clone(p)
	return w.Conn.Write(p)
}

// authorizeOutgoingPacket decrypts an outgoing session packet and reports whether it is a power command. It returns an
// error for a power command that arm has not allowed. An allowed command uses up the permission.
func (w *guardedConn) authorizeOutgoingPacket(p []byte) (power bool, err error) {
	if p[offsetPayloadType]&flagsSession != flagsSession {
		return false, errSuppressed // never send a session packet in clear text
	}
	n := int(binary.LittleEndian.Uint16(p[offsetLength:]))
	if offsetData+n > len(p) {
		return false, errSuppressed
	}
	msg, err := w.decrypt(p[offsetData : offsetData+n])
	if err != nil || len(msg) < 7 { // address, function, checksum, address, sequence, command, checksum
		return false, errSuppressed
	}
	fn, cmd := types.NetFn(msg[1]>>2), msg[5]
	if fn != types.CommandChassisControl.NetFn || cmd != types.CommandChassisControl.ID {
		return false, nil
	}
	if !w.armed || len(msg) < 8 || chassis.ChassisControl(msg[6]) != w.armedControl {
		return false, errNotArmed
	}
	w.armed = false
	return true, nil
}

// Read returns the next packet that is a plausible response to the last packet written. It discards all other
// packets.
func (w *guardedConn) Read(b []byte) (int, error) {
	for {
		n, err := w.Conn.Read(b)
		if err != nil {
			w.mu.Lock()
			w.recordError(err)
			w.mu.Unlock()
			return 0, err
		}
		if w.acceptDatagram(b[:n]) {
			return n, nil
		}
	}
}

// acceptDatagram reports whether the datagram p may be passed to the client.
func (w *guardedConn) acceptDatagram(p []byte) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(p) < offsetLength || p[0] != 6 || p[3]&0x1f != byte(types.MessageClassIPMI) {
		return false
	}
	ok := false
	if w.phase == phaseCaps {
		// This is the sessionless IPMI 1.5 format: authentication type 0, the length at offset 13, and then an
		// IPMB message.
		ok = p[offsetAuthType] == 0 && p[13] >= 8 && len(p) >= offsetLength+int(p[13])
	} else if p[offsetAuthType] == byte(types.AuthTypeRMCPPlus) && len(p) >= offsetData {
		n := int(binary.LittleEndian.Uint16(p[offsetLength:]))
		if offsetData+n > len(p) {
			return false
		}
		data := p[offsetData : offsetData+n]
		// A refusal may end early (IPMI 2.0 section 13.18). The client then fails, and the status explains why.
		if w.phase != phaseSession && (len(data) < 2 || data[1] == 0 && len(data) < 8) {
			return false
		}
		switch w.phase {
		case phaseOpen:
			ok = p[offsetPayloadType] == byte(types.PayloadTypeRmcpOpenSessionResponse) && w.acceptOpenSessionResponse(data)
		case phaseRAKP2:
			ok = p[offsetPayloadType] == byte(types.PayloadTypeRAKPMessage2) && w.acceptRAKP2(data)
		case phaseRAKP4:
			ok = p[offsetPayloadType] == byte(types.PayloadTypeRAKPMessage4)
		case phaseSession:
			return w.markHeardIf(w.acceptSessionPacket(p, data))
		}
		if ok {
			w.observed.status = types.RmcpStatusCode(data[1])
		}
	}
	return w.markHeardIf(ok)
}

func (w *guardedConn) markHeardIf(ok bool) bool {
	if ok {
		w.observed.heard, w.observed.timedOut = true, false
	}
	return ok
}

// acceptOpenSessionResponse rejects an Open Session response that selects algorithms other than the requested ones (IPMI 2.0
// table 13-10). The client would use whatever the response selects, including "none".
func (w *guardedConn) acceptOpenSessionResponse(data []byte) bool {
	if data[1] != 0 {
		return true // a refusal, which the client reports
	}
	if len(data) < 36 {
		return false
	}
	same := data[16]&0x3f == byte(w.alg.auth) && data[24]&0x3f == byte(w.alg.integ) && data[32]&0x3f == byte(w.alg.crypt)
	w.observed.suiteMismatch = w.observed.suiteMismatch || !same
	return same
}

// acceptRAKP2 derives the session keys from RAKP message 2 (IPMI 2.0 sections 13.31 and 13.32). The client uses
// the same packet to check that the BMC knows the password.
func (w *guardedConn) acceptRAKP2(data []byte) bool {
	if data[1] != 0 {
		return true
	}
	if len(data) < 40 || len(w.rakp1) < 28 || len(w.rakp1) < 28+int(w.rakp1[27]) {
		return false
	}
	user := string(w.rakp1[28 : 28+int(w.rakp1[27])])
	_, k1, k2, err := crypto.DeriveSessionKeys(w.alg.auth, w.rakp1[8:24], data[8:24], w.rakp1[24], user, crypto.PadPassword20([]byte(w.password)))
	if err != nil {
		return false
	}
	w.k1, w.k2 = k1, k2
	return true
}

// acceptSessionPacket reports whether a session packet has a valid authentication code (IPMI 2.0 section 13.28.4) and
// its payload decrypts to an IPMB response.
func (w *guardedConn) acceptSessionPacket(p, data []byte) bool {
	if p[offsetPayloadType] != flagsSession|byte(types.PayloadTypeIPMI) || len(data) < 32 {
		return false
	}
	codeLen, ok := crypto.IntegrityAuthCodeLen(w.alg.integ)
	if !ok || codeLen == 0 || len(w.k1) == 0 {
		return false
	}
	end := offsetData + len(data) + types.IntegrityPadLen(sessionHeaderLen, len(data)) + 2 // pad length, next header
	if len(p) < end+codeLen {
		return false
	}
	want, err := crypto.SessionIntegrityAuthCode(w.alg.integ, p[offsetAuthType:end], w.k1, w.password)
	if err != nil || !hmac.Equal(want, p[end:end+codeLen]) {
		return false
	}
	msg, err := w.decrypt(data)
	return err == nil && len(msg) >= 8
}

// decrypt decrypts an AES-CBC payload that starts with the initialization vector (IPMI 2.0 section 13.29). It
// checks the length first, because go-ipmi panics on a payload that is not a whole number of blocks.
func (w *guardedConn) decrypt(data []byte) ([]byte, error) {
	if len(data)%aes.BlockSize != 0 {
		return nil, fmt.Errorf("a payload of %d bytes is not a whole number of AES blocks", len(data))
	}
	return crypto.DecryptAESPayload(data, w.k2)
}
