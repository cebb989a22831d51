package config

import (
	"errors"
	"fmt"
	"net/netip"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/internal/clusterfile"
)

// maxPeers is the maximum number of addresses under the key "peers".
const maxPeers = 64

// readPeers reads the key "peers" of the node configuration, whose value is one address or a list of them.
func (d *document) readPeers(f field) []netip.Addr {
	const example = "the address of another node, such as 192.168.60.12"
	items := []*yaml.Node{f.val}
	if _, single := scalarText(f.val); !single || isNull(f.val) {
		items = d.readList(f.val, "peers", example)
	}
	if len(items) > maxPeers {
		d.fail(f.key, "keep one address of each node", "peers has %d addresses, but the maximum is %d", len(items), maxPeers)
		return nil
	}
	var out []netip.Addr
	for _, item := range items {
		s, ok := scalarText(item)
		if !ok {
			d.fail(item, "write "+example, "an entry of peers must be an IP address, not %s", describeValue(item))
			continue
		}
		a, err := netip.ParseAddr(clusterfile.NormalizeAddr(s))
		if err != nil {
			d.fail(item, clusterfile.SuggestAddrFix(s, "write "+example), "'%s' is not an IP address", clip(s))
			continue
		}
		if err := CheckPeerAddr(a.Unmap()); err != nil {
			d.fail(item, "write "+example, "%s", err)
		}
		out = append(out, a.Unmap())
	}
	return out
}

// CheckPeerAddr returns an error if a cannot be the address of a node.
func CheckPeerAddr(a netip.Addr) error {
	switch {
	case !a.IsValid():
		return errors.New("the address is missing")
	case a.Is6() && (a.IsLinkLocalUnicast() || a.Zone() != ""):
		return errors.New(explainLinkLocal(a))
	case a.IsUnspecified() || a.IsMulticast() || a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("%s is not a unicast address", a)
	}
	return nil
}
