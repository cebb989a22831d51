package node

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// listenRetryInterval is the pause until an address that could not be opened is tried again.
const listenRetryInterval = 5 * time.Second

// listenerFailures are the ports that node.yaml opens for onlookers. One that cannot be opened keeps no node from its cluster.
type listenerFailures struct {
	mu    sync.Mutex
	byKey map[string]plan.Condition // by the key of node.yaml
}

// keepListening has serve answer at an address until ctx ends. serve returns when its listener fails, or ctx ends.
func (n *Node) keepListening(key string, addr netip.AddrPort, serve func(context.Context, net.Listener) error) {
	n.lifecycle.Go(key+" listener", func(ctx context.Context) error {
		for {
			ln, err := net.Listen("tcp", addr.String())
			if err == nil {
				n.listenerFailures.set(key, plan.Condition{})
				err = serve(ctx, ln)
			}
			if ctx.Err() != nil {
				return nil
			}
			why := reason.New(reason.ListenerFails, "node", string(n.self), "key", key, "why", err.Error())
			if n.listenerFailures.set(key, plan.Condition{Subject: string(n.self) + ":" + key, Reason: why}) {
				n.report(why)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(listenRetryInterval):
			}
		}
	})
}

// set notes why a listener fails, or with a zero condition that it does not, and reports whether that is new.
func (l *listenerFailures) set(key string, c plan.Condition) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, wasFailing := l.byKey[key]
	if delete(l.byKey, key); c.Reason.IsZero() {
		return wasFailing
	}
	if l.byKey == nil {
		l.byKey = map[string]plan.Condition{}
	}
	l.byKey[key] = c
	return !wasFailing
}

func (l *listenerFailures) conditions() (out []plan.Condition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.byKey)) {
		out = append(out, l.byKey[key])
	}
	return out
}
