package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Rotate is the operator's command, on the leader. The new CA is on the disks of most nodes before the log names it, so
// that it is lost no sooner than the log is.
func (a *Authority) Rotate(ctx context.Context, who string) (control.Answer, error) {
	s := a.State()
	if !s.FormatEnabled(8) {
		return control.Answer{}, cluster.Refusal(s.TooNewReason("CA rotation", 8))
	}
	ca, err := a.CA().Successor(s.CA.Generation+1, a.Now())
	if err != nil {
		return control.Answer{}, err
	}
	if err := a.offer(ctx, s, ca); err != nil {
		return control.Answer{}, err
	}
	named := state.Authority{Generation: ca.Generation, Fingerprint: ca.Fingerprint().String()}
	index, err := a.Propose(ctx, state.CARotate{Authority: named, Operator: who})
	if err != nil {
		return control.Answer{}, err
	}
	has, lacks := a.await(ctx, named)
	return control.Answer{Index: index, Text: rotated(a.State(), has, lacks)}, nil
}

// offer has the nodes keep a CA, and fails unless most of them do.
func (a *Authority) offer(ctx context.Context, s state.State, ca pki.CA) error {
	ctx, cancel := context.WithTimeout(ctx, caAsk)
	defer cancel()
	replies := cluster.CallAll(ctx, cluster.OtherNodes(s, a.Self()), a.CallIdempotent, callCAOffer, ca.Bundle())
	replies = append(replies, cluster.Reply{From: a.Self(), Err: a.keep(ca)})
	kept, why := 0, ""
	for _, r := range replies {
		if r.Err == nil {
			kept++
		} else {
			why += fmt.Sprintf("; %s: %v", r.From, r.Err)
		}
	}
	if 2*kept > len(s.Nodes) {
		return nil
	}
	return control.Refused(string(reason.RefusedOpen),
		fmt.Sprintf("the CA was not rotated, because only %d of %d nodes could store the new one%s", kept, len(s.Nodes), why),
		"fix the errors, and start or remove the nodes that are down; then rerun the command")
}

// await waits a short time until the heartbeat key is new and the nodes that are up show a certificate of the CA. It
// returns who does, and who does not.
func (a *Authority) await(ctx context.Context, ca state.Authority) (has, lacks []ids.Node) {
	for end := time.Now().Add(keyAnswer); ; {
		s := a.State()
		up := cluster.OtherNodes(s, a.Self())
		has, lacks = nil, nil
		if a.cert.Identity().Fingerprint().String() == ca.Fingerprint {
			has = append(has, a.Self())
		}
		asking, cancel := context.WithTimeout(ctx, keyAsk)
		for _, r := range cluster.CallAll(asking, up, a.CallIdempotent, callCAShown, nil) {
			if r.Err == nil && string(r.Body) == ca.Fingerprint {
				has = append(has, r.From)
			}
		}
		cancel()
		for _, x := range s.Nodes {
			if !slices.Contains(has, x.Name) {
				lacks = append(lacks, x.Name)
			}
		}
		slices.Sort(has)
		if len(has) > len(up) && !s.Keys.Due && !s.Keys.Rotating() || time.Now().After(end) {
			return has, lacks
		}
		select {
		case <-ctx.Done():
			return has, lacks
		case <-time.After(keyTick):
		}
	}
}

// rotated says how far a replacement has come, and what is left to the operator.
func rotated(s state.State, has, lacks []ids.Node) string {
	lines := []string{"the cluster has a new CA with fingerprint " + s.CA.Fingerprint}
	if len(has) > 0 {
		lines = append(lines, "in use on "+strings.Join(ids.Strings(has), ", "))
	}
	if len(lacks) > 0 {
		lines = append(lines, "not yet installed on "+strings.Join(ids.Strings(lacks), ", ")+
			": each node receives the new CA when it reconnects; if you do not trust one of them, remove it and rerun this command")
	}
	if s.Keys.Due || s.Keys.Rotating() {
		lines = append(lines, "all join tokens were revoked; web UI logins end when the automatic rotation of the heartbeat key finishes (see picket status)")
	} else {
		lines = append(lines, "the heartbeat key was rotated, and all join tokens and web UI logins were revoked")
	}
	return strings.Join(append(lines, "if you imported the old CA into a browser, delete it there and import the new one: picket web --ca"), "\n")
}
