package state

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestCheckConnectivity(t *testing.T) {
	good := func() *Connectivity {
		return &Connectivity{Interval: 200 * time.Millisecond, Timeout: 400 * time.Millisecond, Targets: []PingTarget{
			{"192.0.2.1", []netip.Addr{netip.MustParseAddr("192.0.2.1")}}, {"gw", []netip.Addr{netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("fd00::2")}}}}
	}
	if err := CheckConnectivity(good()); err != nil {
		t.Error(err)
	}
	if err := CheckConnectivity(nil); err != nil {
		t.Error(err)
	}
	for want, change := range map[string]func(*Connectivity){
		"lists 0 ping nodes":                  func(c *Connectivity) { c.Targets = nil },
		"out of order":                        func(c *Connectivity) { c.Targets[0], c.Targets[1] = c.Targets[1], c.Targets[0] },
		"has 0 addresses":                     func(c *Connectivity) { c.Targets[1].Addrs = nil },
		"an address of both ping node":        func(c *Connectivity) { c.Targets[1].Addrs = c.Targets[0].Addrs },
		"ping node \"a b\"":                   func(c *Connectivity) { c.Targets[1].Name = "a b" },
		"not the address of another machine":  func(c *Connectivity) { c.Targets[1].Addrs[0] = netip.MustParseAddr("127.0.0.1") },
		"requires an interface":               func(c *Connectivity) { c.Targets[1].Addrs[0] = netip.MustParseAddr("fe80::1") },
		"interval is 1ms":                     func(c *Connectivity) { c.Interval = time.Millisecond },
		"between twice the interval and 1m0s": func(c *Connectivity) { c.Timeout = 300 * time.Millisecond },
		"damping is 1h":                       func(c *Connectivity) { c.Damping = time.Hour },
	} {
		c := good()
		change(c)
		if err := CheckConnectivity(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
