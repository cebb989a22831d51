package main

import (
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	publicLink  = netlab.LinkPublic
	privateLink = netlab.LinkHeartbeat
)

// impairLinks returns an action that applies cut to the node's links for the duration of the event. If cut has
// a peer, it is replaced with the next node.
func impairLinks(cut netlab.Cut, links ...string) func(*eventTask) error {
	return func(t *eventTask) (err error) {
		for _, l := range links {
			c := cut
			if c.Link = l; c.Peer != "" {
				c.Peer = nextNode(t.Nodes, t.node)
			}
			err = errors.Join(err, t.Lab.Impair(t.ctx, t.node, c))
		}
		t.sleepForEventDuration()
		for _, l := range links {
			err = errors.Join(err, t.Lab.Heal(t.ctx, t.node, l))
		}
		return err
	}
}

var (
	carrierLoss = netlab.Cut{Carrier: true}
	packetDrop  = netlab.Cut{}
)

// delaySwitchPortForwarding imitates a switch port that regains its carrier long before it forwards frames, as happens
// with the spanning tree protocol.
func delaySwitchPortForwarding(t *eventTask) error {
	err := t.Lab.CutCarrier(t.ctx, t.node, publicLink)
	bounded.Sleep(t.ctx, time.Second)
	return errors.Join(err, impairLinks(packetDrop, publicLink)(t))
}

// flapLink returns an action that drops the carrier of a link once per second.
func flapLink(link string) func(*eventTask) error {
	return func(t *eventTask) (err error) {
		times := t.duration / time.Second
		t.duration = pickVariant(t, 100*time.Millisecond, 600*time.Millisecond)
		for range times {
			err = errors.Join(err, impairLinks(carrierLoss, link)(t))
			bounded.Sleep(t.ctx, time.Second-t.duration)
		}
		return err
	}
}

const nodeLinksDown = nodePublicDown | nodePrivateDown

var networkKinds = []eventKind{
	{name: "cable-pulled", impact: nodePublicDown, maxDuration: longDuration, uses: "eth0", inject: impairLinks(carrierLoss, publicLink)},
	{name: "port-silent", impact: nodePublicDown, maxDuration: longDuration, uses: "eth0", inject: impairLinks(packetDrop, publicLink)},
	{name: "port-forwards-late", impact: nodePublicDown, maxDuration: longDuration, uses: "eth0", inject: delaySwitchPortForwarding},
	{name: "cable-flaps", impact: nodePublicDown, maxDuration: longDuration, uses: "eth0", inject: flapLink(publicLink)},
	{name: "switch-reboots", impact: nodePublicDown | allNodes, maxDuration: longDuration, uses: "eth0", inject: onAllNodesStaggered(delaySwitchPortForwarding)},
	{name: "private-cable-pulled", impact: nodePrivateDown, maxDuration: longDuration, uses: "eth1", inject: impairLinks(carrierLoss, privateLink)},
	{name: "private-cable-flaps", impact: nodePrivateDown, maxDuration: longDuration, uses: "eth1", inject: flapLink(privateLink)},
	{name: "private-nic-down", impact: nodePrivateDown, maxDuration: longDuration, uses: "eth1", inject: shellAction("ip link set eth1 down", "ip link set eth1 up")},
	{name: "private-switch-dead", impact: nodePrivateDown | allNodes, maxDuration: longDuration, uses: "eth1", inject: onAllNodes(impairLinks(packetDrop, privateLink))},
	{name: "late-frames", impact: nodePrivateDown, maxDuration: longDuration, uses: "eth1", inject: impairLinks(netlab.Cut{What: netlab.FaultJitter, Amount: 200, Loss: 5}, privateLink)},
	{name: "isolated", impact: nodeLinksDown, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(packetDrop, publicLink, privateLink)},
	{name: "deaf", impact: nodeLinksDown, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{Direction: netlab.In}, publicLink, privateLink)},
	{name: "mute", impact: nodeLinksDown, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{Direction: netlab.Out}, publicLink, privateLink)},
	{name: "all-networks-away", impact: nodeLinksDown | allNodes, maxDuration: shortDuration, uses: "eth0 eth1", inject: onAllNodes(impairLinks(packetDrop, publicLink, privateLink))},
	{name: "two-apart", impact: nodePartitioned, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{Peer: "next"}, publicLink, privateLink)},
	{name: "packets-lost", maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{What: netlab.FaultLoss, Amount: 3}, publicLink, privateLink)},
	{name: "small-mtu", maxDuration: longDuration, uses: "eth0 eth1", followUps: []string{"edit-comment", "reboot"},
		inject: impairLinks(netlab.Cut{What: netlab.FaultLargePackets, Amount: 1400}, publicLink, privateLink)},
	{name: "nic-mtu-lowered", maxDuration: longDuration, uses: "eth0 eth1", followUps: []string{"edit-comment", "picket-reload"},
		inject: shellAction("ip link set eth0 mtu 1280; ip link set eth1 mtu 1280", "ip link set eth0 mtu 1500; ip link set eth1 mtu 1500")},
	{name: "route-removed", impact: nodePrivateDown | needsRemedy, uses: "eth1",
		inject: shellAction("ip route replace default via 10.10.10.1 dev eth1 onlink; ip route del 10.10.10.0/24", "")},
	{name: "firewall-reloaded", maxDuration: 400 * time.Millisecond, uses: "firewall", inject: shellAction(
		"nft 'table inet wall { chain in { type filter hook input priority 0; policy drop; }; }'", "nft delete table inet wall")},
	{name: "private-address-taken", impact: nodePrivateDown | allNodes, maxDuration: longDuration, uses: "eth1", inject: func(t *eventTask) error {
		taken := netlab.Addr(slices.Index(t.Nodes, nextNode(t.Nodes, t.node)), privateLink).String() + "/32 dev eth1"
		return shellAction("ip address add "+taken, "ip address del "+taken)(t)
	}},
	{name: "firewall-tcp", impact: nodeUnreachable, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{What: netlab.FaultTCP}, publicLink, privateLink)},
	{name: "firewall-udp", impact: nodeUnreachable, maxDuration: longDuration, uses: "eth0 eth1", inject: impairLinks(netlab.Cut{What: netlab.FaultUDP}, publicLink, privateLink)},
}

var nameKinds = []eventKind{
	{name: "name-server-away", impact: nodeCannotFence | allNodes, maxDuration: longDuration, uses: "names", followUps: fenceTriggers,
		inject: onAllNodes(shellAction("sed -i '/-bmc/s/^/#/' /etc/hosts", "sed -i 's/^#//' /etc/hosts"))},
	{name: "host-renamed", maxDuration: longDuration, uses: "names", followUps: []string{"picket-reload", "picket-killed"}, inject: shellAction("hostname NODE-new", "hostname NODE")},
	{name: "own-name-is-loopback", maxDuration: longDuration, uses: "names", followUps: []string{"picket-reload", "picket-restart"},
		inject: shellAction("sed -i '1i127.0.1.1 NODE' /etc/hosts", "sed -i /^127.0.1.1/d /etc/hosts")},
}

// impairBMC returns an action that gives the node's BMC the faults f for the duration of the event.
func impairBMC(f bmcsim.Faults) func(*eventTask) error {
	return func(t *eventTask) error {
		err := t.Lab.SetBMCFaults(t.ctx, t.node, f)
		t.sleepForEventDuration()
		// This fails if the BMC has no power, which also clears its faults.
		_ = t.Lab.SetBMCFaults(t.ctx, t.node, bmcsim.Faults{})
		return err
	}
}

var fenceKinds = []eventKind{
	{name: "bmc-dead", impact: nodeUnfenceable, maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{Dead: true})},
	{name: "bmc-slow", impact: nodeUnfenceable, maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{Slow: 300 * time.Millisecond})},
	{name: "bmc-says-ok", impact: nodeUnfenceable, maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{LieOK: true})},
	{name: "bmc-says-off", impact: nodeUnfenceable | nodeFalselyOff, maxDuration: longDuration, uses: "bmc", followUps: []string{"fence-by-operator"}, inject: impairBMC(bmcsim.Faults{LieOff: true})},
	{name: "bmc-restarted", maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{StaleOff: true})},
	{name: "bmc-of-another", impact: nodeUnfenceable, maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{WrongGUID: true})},
	{name: "bmc-password-changed", impact: nodeUnfenceable, maxDuration: longDuration, uses: "bmc", followUps: fenceTriggers, inject: impairBMC(bmcsim.Faults{RejectLogin: true})},
	{name: "management-cable", impact: nodeCannotFence, target: roleSpare, maxDuration: longDuration, uses: "mgmt0", followUps: fenceTriggers, inject: impairLinks(packetDrop, netlab.LinkMgmt)},
	{name: "password-file-missing", impact: nodeCannotFence, target: roleSpare, maxDuration: longDuration, uses: "password", followUps: fenceTriggers, inject: func(t *eventTask) error {
		return t.overrideFile(nextNode(t.Nodes, t.node)+".bmc", "", 0)
	}},
}
