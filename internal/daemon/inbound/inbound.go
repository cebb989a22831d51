// Package inbound tests which packets reach this node, by asking the other nodes to send them. Package doctor judges the
// results, and its DESIGN.md describes the tests.
package inbound

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// callTimeout bounds the wait for another node's probes.
const callTimeout = dialTimeout + 3*time.Second

// A Tester implements control.InboundBackend.
type Tester struct {
	Cluster cluster.Cluster
	UDP     *udp.Service
	Port    uint16
	// Health is the address of the health endpoint. It is invalid if that is disabled.
	Health netip.AddrPort

	// mu keeps clients of the control socket from multiplying the load on the other nodes.
	mu sync.Mutex
}

// A path is a heartbeat path together with this node's address on it.
type path struct {
	udp.Destination
	addr netip.Addr
}

// Inbound runs all tests.
func (t *Tester) Inbound(ctx context.Context) (control.Inbound, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var paths []path
	for _, link := range t.UDP.Status() {
		for _, d := range t.UDP.Destinations() {
			if d.Interface == link.Interface {
				paths = append(paths, path{d, link.Addr})
			}
		}
	}
	vips := selectVIPs(t.Cluster.State(), t.Cluster.Self())
	out := control.Inbound{ReversePaths: make([]control.ReversePathTest, len(vips))}
	var wg sync.WaitGroup
	for i, vip := range vips {
		wg.Go(func() { out.ReversePaths[i] = t.testReversePath(ctx, vip, paths) })
	}
	out.Ports = t.testPorts(ctx, paths)
	wg.Wait()
	return out, ctx.Err()
}

// requestProbes has each probe sent by its node, and returns the results in the same order.
func (t *Tester) requestProbes(ctx context.Context, probes []probe) []control.PacketResult {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	requests, positions := map[ids.Node][]probe{}, map[ids.Node][]int{}
	for i, p := range probes {
		requests[p.sender], positions[p.sender] = append(requests[p.sender], p), append(positions[p.sender], i)
	}
	out := make([]control.PacketResult, len(probes))
	var wg sync.WaitGroup
	for node, request := range requests {
		wg.Go(func() {
			results, err := t.callNode(ctx, node, request)
			for i, at := range positions[node] {
				if err != nil {
					out[at] = untested(err.Error())
				} else {
					out[at] = results[i]
				}
				out[at].From = string(node)
			}
		})
	}
	wg.Wait()
	return out
}

func (t *Tester) callNode(ctx context.Context, node ids.Node, probes []probe) (results []control.PacketResult, err error) {
	request, err := json.Marshal(probes)
	if err != nil {
		return nil, err
	}
	response, err := t.Cluster.CallIdempotent(ctx, node, callSendProbes, request)
	switch {
	case cluster.IsRemoteError(err):
		return nil, err
	case err != nil:
		return nil, errors.New("it does not respond")
	case json.Unmarshal(response, &results) != nil || len(results) != len(probes):
		return nil, errors.New("its response is invalid")
	}
	return results, nil
}

func untested(why string) control.PacketResult {
	return control.PacketResult{Result: control.PacketUntested, Detail: why}
}
