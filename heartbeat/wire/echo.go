package wire

import "net/netip"

// An echo packet has these fields, with their lengths in bytes: magic (4), 0 for a request or 1 for a reply (1), nonce
// (16), and the address of the sender's link (16), in which an IPv4 address is mapped to IPv6.
const (
	echoMagic = "PKEC"
	echoLen   = len(echoMagic) + 1 + len(EchoNonce{}) + 16
)

// EchoNonce is a random value that identifies one echo test. It is agreed over TLS.
type EchoNonce [16]byte

// Echo is a packet that tests whether UDP passes between a node and a joining machine. It is not encrypted, because that
// machine has no keys yet, and it is never evidence that a node is alive.
type Echo struct {
	Nonce EchoNonce
	From  netip.Addr // the address of the sender's link
	Reply bool
}

// Encode returns the packet.
func (e Echo) Encode() []byte {
	kind, from := byte(0), e.From.As16()
	if e.Reply {
		kind = 1
	}
	return append(append(append([]byte(echoMagic), kind), e.Nonce[:]...), from[:]...)
}

// DecodeEcho decodes a packet. It returns false if the packet is not an Echo.
func DecodeEcho(packet []byte) (Echo, bool) {
	if len(packet) != echoLen || string(packet[:len(echoMagic)]) != echoMagic || packet[len(echoMagic)] > 1 {
		return Echo{}, false
	}
	kind, rest := packet[len(echoMagic)], packet[len(echoMagic)+1:]
	return Echo{Nonce: EchoNonce(rest), From: netip.AddrFrom16([16]byte(rest[len(EchoNonce{}):])).Unmap(), Reply: kind == 1}, true
}
