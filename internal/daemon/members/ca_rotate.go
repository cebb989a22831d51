package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Rotate implements "picket ca rotate" and must be called on the leader. It stores the new CA on a majority of
// the nodes before the Raft log names it, so that the CA is as durable as the log.
func (a *CAManager) Rotate(ctx context.Context, operator string) (control.Answer, error) {
	s := a.State()
	ca, err := a.CA().NewSuccessor(s.CA.Generation+1, a.Now())
	if err != nil {
		return control.Answer{}, err
	}
	if err := a.distributeCA(ctx, s, ca); err != nil {
		return control.Answer{}, err
	}
	authority := state.Authority{Generation: ca.Generation, Fingerprint: ca.Fingerprint().String()}
	index, err := a.Propose(ctx, state.CARotate{Authority: authority, Operator: operator})
	if err != nil {
		return control.Answer{}, err
	}
	updated, pending := a.awaitRotation(ctx, authority)
	return control.Answer{Index: index, Text: describeCARotation(a.State(), updated, pending)}, nil
}

// distributeCA offers ca to all nodes, including this one. It returns an error unless a majority of them have
// stored it.
func (a *CAManager) distributeCA(ctx context.Context, s state.State, ca pki.CA) error {
	ctx, cancel := context.WithTimeout(ctx, caRequestTimeout)
	defer cancel()
	replies := cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(s, a.Self()), a.CallIdempotent, callStoreCA, ca.Bundle())
	replies = append(replies, cluster.Reply{From: a.Self(), Err: a.saveOfferedCA(ca)})
	stored, failures := 0, ""
	for _, r := range replies {
		if s.IsReplicaOnly(r.From) {
			continue
		}
		if r.Err == nil {
			stored++
		} else {
			failures += fmt.Sprintf("; %s: %v", r.From, r.Err)
		}
	}
	if 2*stored > s.CountPossibleVoters() {
		return nil
	}
	return control.Refused(string(reason.RefusedOpen),
		fmt.Sprintf("the CA was not rotated, because only %d of %d nodes could store the new one%s", stored, s.CountPossibleVoters(), failures),
		"fix the errors, and start or remove the nodes that are down; then rerun the command")
}

// awaitRotation waits up to rotateCommandWait until the heartbeat key has been rotated and every node that is
// up presents a certificate signed by ca. It returns the nodes that present such a certificate and those that
// do not.
func (a *CAManager) awaitRotation(ctx context.Context, ca state.Authority) (updated, pending []ids.Node) {
	for deadline := time.Now().Add(rotateCommandWait); ; {
		s := a.State()
		up := cluster.AnnouncedNodesExcept(s, a.Self())
		updated, pending = nil, nil
		if a.cert.Identity().Fingerprint().String() == ca.Fingerprint {
			updated = append(updated, a.Self())
		}
		callCtx, cancel := context.WithTimeout(ctx, keyRequestInterval)
		for _, r := range cluster.CallAll(callCtx, up, a.CallIdempotent, callGetCertIssuer, nil) {
			if r.Err == nil && string(r.Body) == ca.Fingerprint {
				updated = append(updated, r.From)
			}
		}
		cancel()
		for _, x := range s.Nodes {
			if !slices.Contains(updated, x.Name) {
				pending = append(pending, x.Name)
			}
		}
		slices.Sort(updated)
		if len(updated) > len(up) && !s.Keys.IsRotationDue && !s.Keys.Rotating() || time.Now().After(deadline) {
			return updated, pending
		}
		if !bounded.Sleep(ctx, rotationPollInterval) {
			return updated, pending
		}
	}
}

// describeCARotation returns the output of "picket ca rotate": the progress of the rotation and the steps that
// remain for the operator.
func describeCARotation(s state.State, updated, pending []ids.Node) string {
	lines := []string{"the cluster has a new CA with fingerprint " + s.CA.Fingerprint}
	if len(updated) > 0 {
		lines = append(lines, "in use on "+strings.Join(ids.Strings(updated), ", "))
	}
	if len(pending) > 0 {
		lines = append(lines, "not yet installed on "+strings.Join(ids.Strings(pending), ", ")+
			": each node receives the new CA when it reconnects; if you do not trust one of them, remove it and rerun this command")
	}
	if s.Keys.IsRotationDue || s.Keys.Rotating() {
		lines = append(lines, "all join tokens were revoked; web UI logins end when the automatic rotation of the heartbeat key finishes (see picket status)")
	} else {
		lines = append(lines, "the heartbeat key was rotated, and all join tokens and web UI logins were revoked")
	}
	return strings.Join(append(lines, "if you imported the old CA into a browser, delete it there and import the new one: picket web --ca"), "\n")
}
