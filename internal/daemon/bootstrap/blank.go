package bootstrap

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/display"
)

// blank holds the state of a run while this machine belongs to no cluster.
type blank struct {
	*run
	secret   secret.Secret
	machine  decide.Machine
	seedLink config.Link   // the link with the machine's seed address, if it is a seed
	links    []config.Link // the links with which the machine becomes a node
	listener *listener     // nil while the machine does not answer queries
	token    pki.Token     // the join token that the machine has generated, if any
	refusals int           // consecutive rounds in which a cluster has refused the machine
}

// notReadyError means that this machine's network is not configured yet.
type notReadyError struct{ error }

// newBlank validates the files that the machine needs, and loads its promise.
func (r *run) newBlank() (*blank, error) {
	b := &blank{run: r, machine: decide.Machine{
		Terms:     decide.Terms{Cluster: r.Cluster, Seeds: r.Seeds},
		Name:      r.Name,
		IsWitness: r.Role == config.RoleWitness || r.Role == config.RoleReplica, // Neither can found the cluster.
	}}
	if r.Witness != "" {
		b.machine.Terms.Witness = fmt.Sprintf("%x", sha256.Sum256([]byte(r.Witness)))
	}
	var err error
	if b.secret, err = r.readSecret(); err != nil {
		return nil, err
	}
	if b.machine.Promise, err = r.loadPromise(); err != nil {
		return nil, err
	}
	return b, r.checkConfiguration()
}

// becomeNode founds or joins the cluster.
func (r *run) becomeNode(ctx context.Context) error {
	b, err := r.newBlank()
	if err != nil {
		return err
	}
	if err := r.remove(doneFile); err != nil {
		return err
	}
	defer b.stopListening()
	for !members.HasNodeFiles(r.Paths) {
		if err := b.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// previewBlank reports what becomeNode would do next.
func (r *run) previewBlank(ctx context.Context) error {
	b, err := r.newBlank()
	if err != nil {
		return err
	}
	r.result.Changed, r.result.Pending = true, []string{fmt.Sprintf("%s is not a node yet, and would found or join cluster %s", r.Name, r.Cluster)}
	if err := b.findLinks(); errors.As(err, &notReadyError{}) {
		r.result.Pending = append(r.result.Pending, err.Error())
		return nil
	} else if err != nil {
		return err
	}
	answers, _ := querySeeds(ctx, b.machine, r.Port, b.secret)
	action := decide.Next(b.machine, answers, newFoundingID())
	if action.Step == decide.Join {
		r.result.Pending[0] = fmt.Sprintf("%s would join cluster %s through %s", r.Name, r.Cluster, action.Members[0])
	}
	r.result.Pending = append(r.result.Pending, action.Reasons...)
	return nil
}

// queryInterval returns the time between two rounds of queries. It keeps the queries of all seeds together below
// the rate that one node accepts on its join stream, and leaves little of that rate to other machines.
func (b *blank) queryInterval() time.Duration {
	if !b.machine.Seed.IsValid() {
		return 3 * time.Second
	}
	return time.Duration(max(2, len(b.Seeds)-1)) * 250 * time.Millisecond
}

// step queries the seeds once and takes the action that their answers call for.
func (b *blank) step(ctx context.Context) (err error) {
	if b.secret, err = b.readSecret(); err != nil { // The operator may have corrected it.
		return err
	}
	if err := b.findLinks(); errors.As(err, &notReadyError{}) {
		b.stopListening()
		return b.wait(ctx, localInterval, err.Error())
	} else if err != nil {
		return err
	}
	answers, cas := querySeeds(ctx, b.machine, b.Port, b.secret)
	m := b.machine
	if !decide.ShouldListen(m, answers) {
		b.stopListening()
	} else if m, err = b.keepListening(); err != nil {
		return b.wait(ctx, time.Second, err.Error())
	}
	switch action := decide.Next(m, answers, newFoundingID()); action.Step {
	case decide.Store:
		if err := b.storePromise(action.Promise); err != nil {
			return fmt.Errorf("cannot store the agreement with the other seeds: %w", err)
		}
		if b.machine.Promise = action.Promise; b.listener != nil {
			b.listener.update(b.machine, b.secret)
		}
		return b.wait(ctx, localInterval, "the seeds are agreeing on the founding of the cluster")
	case decide.Found:
		return b.found(ctx)
	case decide.Join:
		via := action.Members[b.refusals%len(action.Members)]
		return b.joinOrWait(ctx, netip.AddrPortFrom(via, uint16(b.Port)), cas[via])
	default:
		if slices.ContainsFunc(answers, func(a decide.Answer) bool { return a.IsNode }) {
			b.refusals++
		} else {
			b.refusals = 0
		}
		return b.wait(ctx, max(b.queryInterval(), backoff(b.refusals)), action.Reasons...)
	}
}

func newFoundingID() string {
	var id [16]byte
	rand.Read(id[:]) // crypto/rand never fails.
	return hex.EncodeToString(id[:])
}

// findLinks determines the machine's seed address, if it has one, and its links.
func (b *blank) findLinks() error {
	own, err := members.LinksWithAddrs(b.Seeds)
	if err != nil {
		return notReadyError{err}
	}
	b.seedLink, b.links = config.Link{}, b.Links
	switch {
	case len(own) > 1:
		return control.Usage("the seeds %s and %s are both addresses of this machine: list one address of each machine in 'seeds', and any others in 'links'",
			own[0].Addr, own[1].Addr)
	case len(own) == 1 && len(b.Links) > 0 && !slices.ContainsFunc(b.Links, func(l config.Link) bool { return l.Addr == own[0].Addr }):
		return control.Usage("'links' does not contain this machine's seed address: add {interface: %s, address: %q}", own[0].Interface, own[0].Addr)
	case len(own) == 1:
		if b.seedLink = own[0]; len(b.links) == 0 {
			b.links = own
		}
	case len(b.Links) == 0:
		if b.links, err = members.LinksInSubnetsOf(b.Seeds); err != nil {
			return notReadyError{errors.New("this machine has none of the seed addresses, and it is not clear which of its addresses lead to the seeds: " +
				"configure its network, or set 'links'")}
		}
	}
	if problems := members.ExplainUnusableLinks(b.links); len(problems) > 0 {
		return notReadyError{errors.New(problems[0])}
	}
	b.machine.Seed = b.seedLink.Addr
	return nil
}

// keepListening makes sure that the machine answers queries, and returns the description with which it does.
func (b *blank) keepListening() (m decide.Machine, err error) {
	if b.listener != nil && b.listener.link != b.seedLink {
		b.stopListening()
	}
	if b.listener == nil {
		if b.listener, err = listen(b.seedLink, b.Port, b.Paths, b.machine, b.secret); err != nil {
			return m, err
		}
	}
	b.listener.update(b.machine, b.secret)
	m, _ = b.listener.describe()
	return m, nil
}

func (b *blank) stopListening() {
	if b.listener != nil {
		b.listener.close()
		b.listener = nil
	}
}

// found creates the cluster. The stored promise tells completeCluster that this machine is the founder.
func (b *blank) found(ctx context.Context) error {
	b.stopListening()
	res, err := members.Init(ctx, config.InitOptions{
		Paths:    b.Paths,
		Name:     b.Name,
		Cluster:  b.Cluster,
		Links:    b.links,
		Port:     b.Port,
		Watchdog: b.Watchdog,
		Health:   b.Health,
		Witness:  b.Witness,
		NoStart:  true,
		NoToken:  true,
	})
	if err != nil {
		return fmt.Errorf("cannot found the cluster: %w", err)
	}
	b.result.Changed, b.result.Founded = true, true
	b.Report(fmt.Sprintf("all seeds have agreed, and %s has founded cluster %s (id %s)", b.Name, b.Cluster, res.ClusterID))
	return nil
}

// joinOrWait makes one attempt to join through a member, and pauses if it fails. Most refusals end without
// intervention, for example when the node that this machine replaces has been fenced.
func (b *blank) joinOrWait(ctx context.Context, via netip.AddrPort, ca pki.Fingerprint) error {
	err := b.join(ctx, via, ca)
	if err == nil {
		b.result.Changed, b.result.Joined = true, true
		b.Report(fmt.Sprintf("%s has joined cluster %s through %s", b.Name, b.Cluster, via.Addr()))
		return nil
	}
	if hasEnded(ctx) && !errors.As(err, new(*mesh.RemoteError)) {
		return b.wait(ctx, 0, fmt.Sprintf("%s has found cluster %s, but has not had the time to join it", b.Name, b.Cluster))
	}
	b.refusals++
	pause, why := backoff(b.refusals), err.Error()
	var re *mesh.RemoteError
	if errors.As(err, &re) {
		why = display.Truncate(re.Msg, 2*maxRemoteText)
	} else if errors.Is(err, mesh.ErrJoinUnknown) { // The full text differs each time, and would be reported each time.
		why = mesh.ErrJoinUnknown.Error()
	}
	if re != nil && re.Code == codeTokenSpent {
		// A new token is a Raft log entry, so a machine that is refused for good must not obtain them quickly.
		b.token = pki.Token{}
		return b.wait(ctx, 6*pause, b.result.Pending...)
	}
	return b.wait(ctx, pause, fmt.Sprintf("cluster %s has not admitted this machine yet: %s", b.Cluster, why))
}

// join obtains a join token with the secret, and then joins in the same way as "picket join".
func (b *blank) join(ctx context.Context, via netip.AddrPort, ca pki.Fingerprint) (err error) {
	if b.token.CA != ca {
		if b.token, err = pki.NewToken(ca, config.DefaultTokenTTL, time.Now()); err != nil {
			return err
		}
	}
	body, err := json.Marshal(enrollment{Name: b.Name, Role: state.Role(b.Role), Links: members.LinkAddrs(b.links), TokenHash: b.token.Hash})
	if err != nil {
		return err
	}
	if _, err := call(ctx, via, b.secret, body); err != nil {
		if re := (*mesh.RemoteError)(nil); !errors.As(err, &re) {
			problem, _ := describeFailure(err, b.Port)
			err = fmt.Errorf("seed %s %s", via.Addr(), problem)
		}
		return err
	}
	_, err = members.Join(ctx, config.JoinOptions{
		Paths:    b.Paths,
		Addrs:    []netip.AddrPort{via},
		Token:    b.token.Text,
		Name:     b.Name,
		Role:     b.Role,
		Links:    b.links,
		Port:     b.Port,
		Watchdog: b.Watchdog,
		Health:   b.Health,
		NoStart:  true,
	})
	return err
}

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
