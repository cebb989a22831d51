package main

import (
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/netlab"
)

const (
	public  = netlab.LinkPublic
	private = netlab.LinkHeartbeat
)

// cable is a kind in which cables of the node have a fault for a while.
func cable(fault netlab.Cut, links ...string) func(*turn) error {
	return func(t *turn) (err error) {
		for _, l := range links {
			c := fault
			if c.Link = l; c.Peer != "" {
				c.Peer = next(t.Nodes, t.node)
			}
			err = errors.Join(err, t.Lab.Impair(t.ctx, t.node, c))
		}
		t.wait()
		for _, l := range links {
			err = errors.Join(err, t.Lab.Heal(t.ctx, t.node, l))
		}
		return err
	}
}

var (
	unplugged = netlab.Cut{Carrier: true}
	silent    = netlab.Cut{}
)

// forwardsLate is a switch port that has its carrier back long before it forwards, as with spanning tree.
func forwardsLate(t *turn) error {
	err := t.Lab.CutCarrier(t.ctx, t.node, public)
	sleep(t.ctx, time.Second)
	return errors.Join(err, cable(silent, public)(t))
}

func flaps(link string) func(*turn) error {
	return func(t *turn) (err error) {
		times := t.lasts / time.Second
		t.lasts = pick(t, 100*time.Millisecond, 600*time.Millisecond)
		for range times {
			err = errors.Join(err, cable(unplugged, link)(t))
			sleep(t.ctx, time.Second-t.lasts)
		}
		return err
	}
}

const both = noPublic | noPrivate

var networkKinds = []kind{
	{name: "cable-pulled", harm: noPublic, lasts: long, uses: "eth0", play: cable(unplugged, public)},
	{name: "port-silent", harm: noPublic, lasts: long, uses: "eth0", play: cable(silent, public)},
	{name: "port-forwards-late", harm: noPublic, lasts: long, uses: "eth0", play: forwardsLate},
	{name: "cable-flaps", harm: noPublic, lasts: long, uses: "eth0", play: flaps(public)},
	{name: "switch-reboots", harm: noPublic | everywhere, lasts: long, uses: "eth0", play: inTurns(forwardsLate)},
	{name: "private-cable-pulled", harm: noPrivate, lasts: long, uses: "eth1", play: cable(unplugged, private)},
	{name: "private-cable-flaps", harm: noPrivate, lasts: long, uses: "eth1", play: flaps(private)},
	{name: "private-nic-down", harm: noPrivate, lasts: long, uses: "eth1", play: shell("ip link set eth1 down", "ip link set eth1 up")},
	{name: "private-switch-dead", harm: noPrivate | everywhere, lasts: long, uses: "eth1", play: each(cable(silent, private))},
	{name: "late-frames", harm: noPrivate, lasts: long, uses: "eth1", play: cable(netlab.Cut{What: netlab.FaultJitter, Amount: 200, Loss: 5}, private)},
	{name: "isolated", harm: both, lasts: long, uses: "eth0 eth1", play: cable(silent, public, private)},
	{name: "deaf", harm: both, lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{Direction: netlab.In}, public, private)},
	{name: "mute", harm: both, lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{Direction: netlab.Out}, public, private)},
	{name: "all-networks-away", harm: both | everywhere, lasts: short, uses: "eth0 eth1", play: each(cable(silent, public, private))},
	{name: "two-apart", harm: apart, lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{Peer: "next"}, public, private)},
	{name: "packets-lost", lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{What: netlab.FaultLoss, Amount: 3}, public, private)},
	{name: "small-mtu", lasts: long, uses: "eth0 eth1", then: []string{"edit-comment", "reboot"},
		play: cable(netlab.Cut{What: netlab.FaultLargePackets, Amount: 1400}, public, private)},
	{name: "nic-mtu-lowered", lasts: long, uses: "eth0 eth1", then: []string{"edit-comment", "picket-reload"},
		play: shell("ip link set eth0 mtu 1280; ip link set eth1 mtu 1280", "ip link set eth0 mtu 1500; ip link set eth1 mtu 1500")},
	{name: "route-removed", harm: noPrivate | lingers, uses: "eth1",
		play: shell("ip route replace default via 10.10.10.1 dev eth1 onlink; ip route del 10.10.10.0/24", "")},
	{name: "firewall-reloaded", lasts: 400 * time.Millisecond, uses: "firewall", play: shell(
		"nft 'table inet wall { chain in { type filter hook input priority 0; policy drop; }; }'", "nft delete table inet wall")},
	{name: "private-address-taken", harm: noPrivate | everywhere, lasts: long, uses: "eth1", play: func(t *turn) error {
		taken := netlab.Addr(slices.Index(t.Nodes, next(t.Nodes, t.node)), private).String() + "/32 dev eth1"
		return shell("ip address add "+taken, "ip address del "+taken)(t)
	}},
	{name: "firewall-tcp", harm: lost, lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{What: netlab.FaultTCP}, public, private)},
	{name: "firewall-udp", harm: lost, lasts: long, uses: "eth0 eth1", play: cable(netlab.Cut{What: netlab.FaultUDP}, public, private)},
}

var nameKinds = []kind{
	{name: "name-server-away", harm: unarmed | everywhere, lasts: long, uses: "names", then: silences,
		play: each(shell("sed -i '/-bmc/s/^/#/' /etc/hosts", "sed -i 's/^#//' /etc/hosts"))},
	{name: "host-renamed", lasts: long, uses: "names", then: []string{"picket-reload", "picket-killed"}, play: shell("hostname NODE-new", "hostname NODE")},
	{name: "own-name-is-loopback", lasts: long, uses: "names", then: []string{"picket-reload", "picket-restart"},
		play: shell("sed -i '1i127.0.1.1 NODE' /etc/hosts", "sed -i /^127.0.1.1/d /etc/hosts")},
}

// bmc is a kind in which the node's BMC has a fault for a while.
func bmc(f bmcsim.Faults) func(*turn) error {
	return func(t *turn) error {
		err := t.Lab.SetBMCFaults(t.ctx, t.node, f)
		t.wait()
		_ = t.Lab.SetBMCFaults(t.ctx, t.node, bmcsim.Faults{}) // without power it forgets its faults
		return err
	}
}

var fenceKinds = []kind{
	{name: "bmc-dead", harm: unprovable, lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{Dead: true})},
	{name: "bmc-slow", harm: unprovable, lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{Slow: 300 * time.Millisecond})},
	{name: "bmc-says-ok", harm: unprovable, lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{LieOK: true})},
	{name: "bmc-says-off", harm: unprovable | deceives, lasts: long, uses: "bmc", then: []string{"fence-by-operator"}, play: bmc(bmcsim.Faults{LieOff: true})},
	{name: "bmc-restarted", lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{StaleOff: true})},
	{name: "bmc-of-another", harm: unprovable, lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{WrongGUID: true})},
	{name: "bmc-password-changed", harm: unprovable, lasts: long, uses: "bmc", then: silences, play: bmc(bmcsim.Faults{RejectLogin: true})},
	{name: "management-cable", harm: unarmed, where: spare, lasts: long, uses: "mgmt0", then: silences, play: cable(silent, netlab.LinkMgmt)},
	{name: "password-file-missing", harm: unarmed, where: spare, lasts: long, uses: "password", then: silences, play: func(t *turn) error {
		return t.file(next(t.Nodes, t.node)+".bmc", "", 0)
	}},
}
