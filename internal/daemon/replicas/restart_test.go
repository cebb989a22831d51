package replicas

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// unboundReplica is a fakeReplica that needs a restart to listen on an address.
type unboundReplica struct {
	*fakeReplica
	addr netip.Addr
}

func (r unboundReplica) AddressesAwaitingRestart(context.Context) []netip.Addr {
	return []netip.Addr{r.addr}
}

// TestRestartForNewAddress checks that only an address that follows the primary causes a restart, once, and without a failure.
func TestRestartForNewAddress(t *testing.T) {
	for addr, want := range map[string]int{"10.0.0.1": 1, "10.0.0.2": 0} {
		runScenario(t, func(w *testEnv) {
			synctest.Wait()
			requests := 0
			w.replicas.opts.Make = func(state.ResourceConfig, resources.Cluster) (resources.Replica, error) {
				return unboundReplica{w.replica, netip.MustParseAddr(addr)}, nil
			}
			w.replicas.opts.Restart = func(ctx context.Context, g ids.Group, r ids.Resource, why string) error {
				w.replica.locked(func() { requests++ })
				_, err := w.cluster.Propose(ctx, state.GroupRestart{Group: g, Resource: r, Operator: why})
				return err
			}
			w.conf.Groups[0].Resources = append(w.conf.Groups[0].Resources,
				state.ResourceConfig{ID: "ip:10.0.0.1", IP: &state.IPResource{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Interface: "eth0"}})
			owner := w.grant("n1")
			g := w.state().Group("db")
			if err := owner.Start(w.t.Context(), g.Epoch, false); err != nil {
				w.t.Fatal(err)
			}
			w.commit(state.Started{Group: "db", Inc: g.Owner, Epoch: g.Epoch})
			time.Sleep(4 * restartRequestInterval)
			w.replica.locked(func() {
				if g := w.state().Group("db"); requests != want || len(g.Failures) > 0 {
					w.t.Errorf("%s: %d requests, failures %v", addr, requests, g.Failures)
				}
			})
		})
	}
}
