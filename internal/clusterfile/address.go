package clusterfile

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// This file handles address notations that users know from other tools. Unambiguous notations are accepted. For
// the others, the error message suggests the correct form.

// NormalizeAddr removes the brackets from an IPv6 address. Brackets are needed only where a port may follow
// (RFC 3986 section 3.2.2). Any other input is returned unchanged.
func NormalizeAddr(s string) string {
	if in, ok := strings.CutPrefix(s, "["); ok {
		if a, rest, ok := strings.Cut(in, "]"); ok && strings.Contains(a, ":") && (rest == "" || rest[0] == '/') {
			return a + rest
		}
	}
	return s
}

// NormalizePrefix converts an address with a netmask, such as 192.168.60.200/255.255.255.0, or a prefix with a
// bracketed IPv6 address to the form ADDRESS/LENGTH. Any other input is returned unchanged.
func NormalizePrefix(s string) string {
	s = NormalizeAddr(s)
	a, mask, ok := strings.Cut(s, "/")
	if !ok {
		a, mask, ok = strings.Cut(s, " ")
	}
	if m, err := netip.ParseAddr(strings.TrimSpace(mask)); ok && err == nil && m.Is4() {
		b := m.As4()
		bits := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
		ones := 0
		for ; bits&(1<<31) != 0; bits <<= 1 {
			ones++
		}
		if bits == 0 {
			return strings.TrimSpace(a) + "/" + strconv.Itoa(ones)
		}
	}
	return s
}

// leadingZeros matches the leading zeros of an IPv4 octet, which some programs interpret as octal.
var leadingZeros = regexp.MustCompile(`(^|\.)0+([0-9])`)

// prefixWithSuffix matches a prefix that is followed by an interface name, as in Heartbeat and ip(8), or by a
// comment.
var prefixWithSuffix = regexp.MustCompile(`^(\S+?/[0-9]+)(?:(?:/| dev | )([A-Za-z][\w.-]*)|\s+(?://|;).*)$`)

// SuggestPrefixFix returns advice on how to correct s, which is not a valid ADDRESS/LENGTH.
func SuggestPrefixFix(s string) string {
	for _, try := range []string{leadingZeros.ReplaceAllString(s, "$1$2"), strings.Trim(s, ",;. "),
		strings.ReplaceAll(s, " ", "")} {
		if _, err := netip.ParsePrefix(try); err == nil {
			return "write " + try
		}
	}
	if m := prefixWithSuffix.FindStringSubmatch(s); m != nil {
		if _, err := netip.ParsePrefix(m[1]); err == nil && m[2] != "" {
			return "write 'ip: " + m[1] + "', and 'interface: " + m[2] + "' on the next line"
		} else if err == nil {
			return "write " + m[1] + ", and start the comment with '#'"
		}
	}
	a, length, _ := strings.Cut(s, "/")
	if ip, err := netip.ParseAddr(a); err == nil {
		return fmt.Sprintf("write %s/N, where N is the prefix length from 1 to %d, instead of /%s", ip,
			ip.BitLen(), Clip(length))
	}
	return "write ADDRESS/LENGTH, such as 192.168.60.200/24 or \"fd00:60::200/64\""
}

// SuggestAddrFix returns advice on how to correct s, which is not a valid address. It returns fallback if it
// cannot guess the intended address.
func SuggestAddrFix(s, fallback string) string {
	if p, err := netip.ParsePrefix(NormalizePrefix(s)); err == nil && !p.Addr().IsLinkLocalUnicast() {
		return "write " + p.Addr().String()
	}
	if a, err := netip.ParseAddr(leadingZeros.ReplaceAllString(s, "$1$2")); err == nil && a.Is4() {
		return "write " + a.String()
	}
	return fallback
}
