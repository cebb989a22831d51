package netif

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// TestTruncatedAddrMessage checks that a damaged message is an error, and not an absent address.
func TestTruncatedAddrMessage(t *testing.T) {
	whole := slices.Concat(nl.NewIfAddrmsg(unix.AF_INET).Serialize(), nl.NewRtAttr(unix.IFA_ADDRESS, []byte{10, 0, 0, 1}).Serialize())
	for n := range len(whole) + 1 {
		if a, err := parseAddrMessage(whole[:n]); (err == nil) != (n == len(whole) || n == unix.SizeofIfAddrmsg) {
			t.Errorf("%d of %d bytes: got %v and error %v", n, len(whole), a, err)
		}
	}
}
