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
	"github.com/picket-ha/picket/internal/bounded"
)

// listenRetryInterval is the pause before a listener that has failed is opened again.
const listenRetryInterval = 5 * time.Second

// listenerFailures tracks the failures of the optional listeners in the node configuration, which serve the
// metrics, the web UI and the health endpoint. A listener that cannot be opened does not keep the node out of its cluster.
type listenerFailures struct {
	mu    sync.Mutex
	byKey map[string]plan.Condition // by the listener's key in the node configuration
}

// serveWithRetry listens on addr in the background and runs serve on the listener until the node stops. After a
// failure, it reports a condition and retries. key is the listener's key in the node configuration. serve must
// return when its listener fails or its context is done.
func (n *Node) serveWithRetry(key string, addr netip.AddrPort, serve func(context.Context, net.Listener) error) {
	n.listenAndServeWithRetry(key, func() (net.Listener, error) { return net.Listen("tcp", addr.String()) }, serve)
}

// listenAndServeWithRetry is like serveWithRetry, but calls listen for each listener.
func (n *Node) listenAndServeWithRetry(key string, listen func() (net.Listener, error), serve func(context.Context, net.Listener) error) {
	n.lifecycle.Go(key+" listener", func(ctx context.Context) error {
		for {
			ln, err := listen()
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
			if !bounded.Sleep(ctx, listenRetryInterval) {
				return nil
			}
		}
	})
}

// set records the failure of a listener, or clears it if c is zero. It reports whether the listener changed
// between working and failing.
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

// cause returns why a listener is failing, or "" if it is not.
func (l *listenerFailures) cause(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byKey[key].Reason.Get("why")
}

func (l *listenerFailures) conditions() (out []plan.Condition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.byKey)) {
		out = append(out, l.byKey[key])
	}
	return out
}
