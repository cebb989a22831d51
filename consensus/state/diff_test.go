package state

import (
	"net/netip"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestResourceDiffs checks the description of added, removed, reordered and changed resources, and the
// truncation of long lists.
func TestResourceDiffs(t *testing.T) {
	addr := func(last, nic string, m time.Duration) ResourceConfig {
		p := netip.MustParsePrefix("10.0.0." + last + "/24")
		return ResourceConfig{ID: "ip:10.0.0.", Monitor: m, IP: &IPResource{Prefix: p, Interface: nic}}
	}
	named := func(r ResourceConfig, id string) ResourceConfig { r.ID += ids.Resource(id); return r }
	a, b, c := named(addr("1", "eth0", 5), "1"), named(addr("2", "eth0", 5), "2"), named(addr("3", "eth0", 5), "3")
	disk := ResourceConfig{ID: "filesystem:/webdata", Filesystem: &FilesystemResource{Mount: "/webdata", Device: "/dev/vdb", Type: "ext4"}}
	other := disk
	other.Filesystem = &FilesystemResource{Mount: "/webdata", Device: "/dev/vdc", Type: "ext4", Options: "noatime"}
	other.OnFail = OnFailMove
	var many []ResourceConfig
	for i := range 9 {
		many = append(many, named(a, string(rune('a'+i))))
	}
	for _, x := range []struct {
		old, list []ResourceConfig
		want      string
	}{
		{[]ResourceConfig{a, b}, []ResourceConfig{a, b}, ""},
		{[]ResourceConfig{a, b}, []ResourceConfig{b}, "ip:10.0.0.1 is removed"},
		{[]ResourceConfig{a}, []ResourceConfig{a, c}, "ip:10.0.0.3 is new"},
		{[]ResourceConfig{a, b}, []ResourceConfig{b, a}, "the order of the resources changes"},
		{[]ResourceConfig{a, b}, []ResourceConfig{c, b}, "ip:10.0.0.1 is removed, ip:10.0.0.3 is new"},
		{[]ResourceConfig{a}, []ResourceConfig{named(addr("1", "eth1", 9), "1")}, "ip:10.0.0.1 changes (interface, monitor)"},
		{[]ResourceConfig{disk}, []ResourceConfig{other}, "filesystem:/webdata changes (device, on_fail, options)"},
		{[]ResourceConfig{other}, []ResourceConfig{disk}, "filesystem:/webdata changes (device, on_fail, options)"},
		{many, nil, "ip:10.0.0.1a is removed, ip:10.0.0.1b is removed, ip:10.0.0.1c is removed, ip:10.0.0.1d is removed, ip:10.0.0.1e is removed, ip:10.0.0.1f is removed, 3 more"},
	} {
		if got := describeResourceChanges(x.old, x.list); got != x.want {
			t.Errorf("%q, want %q", got, x.want)
		}
	}
	if got := JoinResources(many[:7]); got != "ip:10.0.0.1a, ip:10.0.0.1b, ip:10.0.0.1c, ip:10.0.0.1d, ip:10.0.0.1e, ip:10.0.0.1f, ip:10.0.0.1g" {
		t.Errorf("JoinResources = %q, want all seven resources listed instead of \"1 more\"", got)
	}
}
