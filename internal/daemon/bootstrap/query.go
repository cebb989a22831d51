package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/display"
)

// queryTimeout bounds one round of queries.
const queryTimeout = 3 * time.Second

// querySeeds asks all seeds other than m concurrently what they are. It also returns the CA of each member.
func querySeeds(ctx context.Context, m decide.Machine, port int, s secret.Secret) ([]decide.Answer, map[netip.Addr]pki.Fingerprint) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(m.Terms.Seeds), func(a netip.Addr) bool { return a == m.Seed })
	answers, cas := make([]decide.Answer, len(others)), map[netip.Addr]pki.Fingerprint{}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i, seed := range others {
		wg.Go(func() {
			rep, err := call(ctx, netip.AddrPortFrom(seed, uint16(port)), s, nil)
			a := decide.Answer{From: seed, Blank: rep.blank, Member: rep.member}
			if err != nil {
				a.Problem, a.IsNode = describeFailure(err, port)
			}
			mu.Lock()
			defer mu.Unlock()
			answers[i], cas[seed] = a, rep.ca
		})
	}
	wg.Wait()
	return answers, cas
}

// maxRemoteText is the length to which an unauthenticated message from another machine is truncated.
const maxRemoteText = 400

// describeFailure completes a sentence about a seed whose query failed, and reports whether the seed claims to be
// a cluster node. The same cause always gets the same text, so that it is reported only once.
func describeFailure(err error, port int) (problem string, isNode bool) {
	var re *mesh.RemoteError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("refuses connections on port %d: neither picket bootstrap nor the daemon is running there", port), false
	case errors.Is(err, syscall.ENETUNREACH):
		return "is unreachable: this machine has no route to it", false
	case errors.Is(err, errUnproven):
		return "answers, but cannot prove that it has the secret", false
	case errors.Is(err, mesh.ErrNotPicket):
		return fmt.Sprintf("accepts connections on port %d, but is too busy or is not picket", port), false
	case !errors.As(err, &re):
		return fmt.Sprintf("does not answer: check that the machine is running and that no firewall drops TCP port %d", port), false
	case re.Code == codeOtherSecret:
		return "has a different secret: copy the same secret file to every machine", false
	case re.Code == codeNotAccepted:
		return "is a cluster node that does not accept the secret: " + display.Truncate(re.Msg, maxRemoteText), true
	case re.Code == mesh.CodeBusy || re.Code == codeBadProof:
		return "did not accept the query: " + display.Truncate(re.Msg, maxRemoteText), false
	}
	return "is a cluster node whose version of picket does not support bootstrap: upgrade it, or use picket join", true
}
