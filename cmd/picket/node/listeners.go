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

// listenAgain is the pause until an address that could not be opened is tried again.
const listenAgain = 5 * time.Second

// listeners are the ports that node.yaml opens for onlookers. One that cannot be opened keeps no node from its cluster.
type listeners struct {
	mu     sync.Mutex
	failed map[string]plan.Condition // by the key of node.yaml
}

// keepListening has serve answer at an address until ctx ends. serve returns when its listener fails, or ctx ends.
func (n *Node) keepListening(key string, at netip.AddrPort, serve func(context.Context, net.Listener) error) {
	n.life.Go(key+" listener", func(ctx context.Context) error {
		for {
			ln, err := net.Listen("tcp", at.String())
			if err == nil {
				n.listeners.set(key, plan.Condition{})
				err = serve(ctx, ln)
			}
			if ctx.Err() != nil {
				return nil
			}
			why := reason.New(reason.ListenerFails, "node", string(n.self), "key", key, "why", err.Error())
			if n.listeners.set(key, plan.Condition{Subject: string(n.self) + ":" + key, Reason: why}) {
				n.tell(why)
			}
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(listenAgain):
			}
		}
	})
}

// set notes why a listener fails, or with a zero condition that it does not, and reports whether that is new.
func (l *listeners) set(key string, c plan.Condition) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, was := l.failed[key]
	if delete(l.failed, key); c.Reason.IsZero() {
		return was
	}
	if l.failed == nil {
		l.failed = map[string]plan.Condition{}
	}
	l.failed[key] = c
	return !was
}

func (l *listeners) conditions() (out []plan.Condition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.failed)) {
		out = append(out, l.failed[key])
	}
	return out
}
