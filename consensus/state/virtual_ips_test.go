package state

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

func TestVirtualIPsOf(t *testing.T) {
	ip := func(s string) []ResourceConfig {
		return []ResourceConfig{{IP: &IPResource{Prefix: netip.MustParsePrefix(s)}}}
	}
	agent := ResourceConfig{OCF: &OCFResource{Agent: "IPaddr2", Params: []Param{{Name: "ip", Value: "10.0.0.4"}}}}
	c := Config{Groups: []GroupConfig{
		{Name: "backup", With: []ids.Group{"app"}, Resources: []ResourceConfig{agent}},
		{Name: "app", Resources: ip("10.0.0.3/24")},
		{Name: "db", With: []ids.Group{"app"}, Resources: append(ip("10.0.0.1/24"), ResourceConfig{})},
		{Name: "reads", ReplicaOf: &ReplicaOf{Group: "db"}, Resources: ip("10.0.0.2/24")},
		{Name: "web", After: []ids.Group{"db"}, Resources: ip("10.0.0.9/24")},
	}}
	if got, want := fmt.Sprint(c.VirtualIPsOf("db")), "[10.0.0.1/24 10.0.0.2/24 10.0.0.3/24 10.0.0.4/32]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
