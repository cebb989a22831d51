package fencing

import (
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/internal/display"
)

// CanonicalUUID returns the UUID s as 8-4-4-4-12 lowercase hex (RFC 9562 section 4). It accepts either case,
// surrounding white space (files under /sys end in a newline) and any number of dashes in any position. It
// returns an error unless the rest is exactly 32 hexadecimal digits.
func CanonicalUUID(s string) (string, error) {
	b, err := parseUUID(s)
	if err != nil {
		return "", err
	}
	return FormatUUID(b), nil
}

// FormatUUID formats 16 bytes, in the given order, as 8-4-4-4-12 lowercase hex.
func FormatUUID(b [16]byte) string {
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// MatchUUID reports whether a BMC's GUID and a machine's DMI UUID identify the same machine.
//
// Three byte orders are in use, and a BMC does not indicate which one it sends: network order (RFC 9562 section
// 4); the mixed order of SMBIOS (DSP0134 section 7.2.1), in which the first three fields are little-endian; and
// least significant byte first (IPMI 2.0 section 20.8). MatchUUID tries all three, and ignores case and dashes.
// An invalid UUID or a filler (see [IsFillerUUID]) matches nothing, not even itself, because boards that ship
// with the same filler would otherwise be mistaken for each other.
func MatchUUID(guid, uuid string) bool {
	g, err := parseUUID(guid)
	if err != nil {
		return false
	}
	u, err := parseUUID(uuid)
	if err != nil || isFiller(g) || isFiller(u) {
		return false
	}
	return g == u || swapSMBIOSFields(g) == u || reverseBytes(g) == u
}

// IsFillerUUID reports whether s is not a valid UUID or is a filler. A filler is a placeholder that vendors
// leave in many boards: either 16 identical bytes (such as 00, ff or fe), or a well-known template in any byte
// order.
func IsFillerUUID(s string) bool {
	b, err := parseUUID(s)
	return err != nil || isFiller(b)
}

// maxUUIDLength is the length of the longest string that parseUUID examines. It leaves ample space for 32
// digits, 4 dashes, braces and white space.
const maxUUIDLength = 64

func parseUUID(s string) (b [16]byte, err error) {
	if len(s) > maxUUIDLength {
		return b, fmt.Errorf("uuid is %d bytes long: want 32 hexadecimal digits such as 8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b", len(s))
	}
	h := strings.ReplaceAll(strings.TrimSpace(s), "-", "")
	if n, err := hex.Decode(b[:], []byte(clipTo32Bytes(h))); len(h) != 32 || n != 16 || err != nil {
		return [16]byte{}, fmt.Errorf("uuid %q is not 32 hexadecimal digits such as 8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b", display.Truncate(s, 40))
	}
	return b, nil
}

// clipTo32Bytes truncates s so that hex.Decode cannot overrun its 16-byte destination.
func clipTo32Bytes(s string) string {
	if len(s) > 32 {
		return s[:32]
	}
	return s
}

// swapSMBIOSFields reverses the bytes of each of the first three fields, which converts between network order
// and SMBIOS order.
func swapSMBIOSFields(b [16]byte) [16]byte {
	b[0], b[1], b[2], b[3] = b[3], b[2], b[1], b[0]
	b[4], b[5] = b[5], b[4]
	b[6], b[7] = b[7], b[6]
	return b
}

// reverseBytes reverses all 16 bytes, which converts between network order and IPMI order.
func reverseBytes(b [16]byte) [16]byte {
	for i, j := 0, len(b)-1; i < j; i, j = i+1, j-1 {
		b[i], b[j] = b[j], b[i]
	}
	return b
}

// fillerUUIDs contains the template UUIDs that vendors leave in many boards, in every byte order.
var fillerUUIDs = func() map[[16]byte]bool {
	all := map[[16]byte]bool{}
	for _, s := range []string{
		"03000200-0400-0500-0006-000700080009", // the most common AMI template
		"12345678-1234-5678-90ab-cddeefaabbcc", // AMI template
		"12345678-1234-5678-1234-567812345678",
		"12345678-1234-1234-1234-123456789abc",
		"12345678-9abc-def0-1234-56789abcdef0",
		"00010203-0405-0607-0809-0a0b0c0d0e0f", // ascending bytes
		"01020304-0506-0708-090a-0b0c0d0e0f10",
		"00112233-4455-6677-8899-aabbccddeeff",
		"11111111-2222-3333-4444-555555555555",
		"4c4c4544-0000-2010-8020-80c04f202020", // Dell with a blank service tag
		"a1b2c3d4-e5f6-7890-abcd-ef1234567890",
	} {
		for _, b := range UUIDByteOrders(s) {
			all[b] = true
		}
	}
	return all
}()

// isFiller reports whether b is a placeholder that does not identify a machine.
func isFiller(b [16]byte) bool {
	for _, x := range b[1:] {
		if x != b[0] {
			return fillerUUIDs[b]
		}
	}
	return true
}

// UUIDByteOrders returns the 16 bytes of uuid in each of the three byte orders that [MatchUUID] tries, starting
// with the given order. It returns nil if uuid is invalid.
func UUIDByteOrders(uuid string) [][16]byte {
	b, err := parseUUID(uuid)
	if err != nil {
		return nil
	}
	return [][16]byte{b, swapSMBIOSFields(b), reverseBytes(b)}
}
