package wire

import (
	"bytes"
	"net/netip"
	"testing"
)

// FuzzEcho checks that every packet that decodes has exactly one encoding, and is not mistaken for a heartbeat.
func FuzzEcho(f *testing.F) {
	for _, e := range []Echo{
		{Nonce: EchoNonce{1}, From: netip.MustParseAddr("10.0.0.1")},
		{Nonce: EchoNonce{15: 2}, From: netip.MustParseAddr("fd00::1"), Reply: true},
	} {
		if got, ok := DecodeEcho(e.Encode()); !ok || got != e {
			f.Errorf("%+v was decoded as %+v, %v", e, got, ok)
		}
		f.Add(e.Encode())
		f.Add(e.Encode()[:echoLen-1])
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		if e, ok := DecodeEcho(packet); ok && (!bytes.Equal(e.Encode(), packet) || LooksLikePacket(packet)) {
			t.Fatalf("%x was decoded as %+v", packet, e)
		}
	})
}
