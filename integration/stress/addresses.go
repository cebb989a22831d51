package main

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// expiringAddress returns the virtual IP of the group with "proof: expiry" that node i owns.
func expiringAddress(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 168, 60, byte(201 + i)}) }

// clusterConfig returns a configuration and its virtual IPs. In addition to the fenced group, it gives each node a group
// with "proof: expiry", so that both the leader and the followers own one. No node is idle, so the cluster has no reason
// to transfer the leadership either.
func clusterConfig(nodes []string) (string, []netip.Addr) {
	var groups strings.Builder
	vips := []netip.Addr{netip.MustParseAddr(cluster.VIP)}
	for i, n := range nodes {
		fmt.Fprintf(&groups, "  expiry-%s:\n    nodes: [%[1]s, %s]\n    proof: expiry\n    resources:\n      - ip: %s/24\n        interface: eth0\n",
			n, nodes[(i+1)%len(nodes)], expiringAddress(i))
		vips = append(vips, expiringAddress(i))
	}
	return cluster.ConfigText(nodes, "", groups.String()), vips
}

// echoResult describes how the virtual IPs answered the client.
type echoResult struct {
	Answered, Unanswered int
	Silence              time.Duration // the longest gap between replies in which a request went unanswered
	ClientPause          time.Duration // the longest gap in which none did
}

// add includes the requests to one virtual IP between the harness times from and to. The history should extend to the
// first tally after that.
//
// The lab's network loses nothing, and the client numbers the requests that it actually sends. A gap in the numbers of
// the replies therefore shows a silent address, whereas a client that was not scheduled leaves a gap only in their times.
func (e *echoResult) add(h check.History, vip netip.Addr, from, to int64) {
	var reply, tally check.Record
	name := vip.String()
	for _, r := range h.Records {
		if r.Stream != check.StreamEcho || r.VIP != name {
			continue
		}
		if r.Kind == check.KindTally {
			tally = r
			continue
		}
		if r.T >= from {
			e.Answered++
			e.addGap(reply, r)
		}
		if reply = r; r.T >= to {
			return
		}
	}
	if tally.N > reply.N { // The address never answered again.
		e.addGap(reply, tally)
	}
}

// addGap accounts for the requests between those of two records.
func (e *echoResult) addGap(before, after check.Record) {
	gap := time.Duration(after.T - before.T)
	if lost := int(after.N - before.N - 1); lost > 0 {
		e.Unanswered, e.Silence = e.Unanswered+lost, max(e.Silence, gap)
	} else {
		e.ClientPause = max(e.ClientPause, gap)
	}
}
