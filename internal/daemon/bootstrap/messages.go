package bootstrap

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
)

// askBootstrap is the value of request.Ask, which distinguishes a request from the others on the join stream.
const askBootstrap = "bootstrap"

// request asks a seed what it is. A request to a member can also ask for a join token.
type request struct {
	Ask string `json:"ask"`
	// Key is the public key of the sender's secret, and Proof is its signature of the channel binding and Body.
	Key   string `json:"key"`
	Proof string `json:"proof"`
	// Body is an encoded enrollment, or empty.
	Body []byte `json:"body,omitempty"`
}

// enrollment asks a cluster to accept a join token that the sender has generated.
type enrollment struct {
	Name      string           `json:"name"`
	Role      state.Role       `json:"role"`
	Links     []state.LinkAddr `json:"links"`
	TokenHash string           `json:"token_hash"`
}

// reply is the response to a request. Exactly one of Proof and Endorsement is set.
type reply struct {
	// Body is an encoded decide.Machine if Proof is set, and an encoded decide.Member otherwise.
	Body []byte `json:"body"`
	// Proof is a blank machine's signature of the channel binding and Body.
	Proof string `json:"proof,omitempty"`
	// Endorsement is the signature of the cluster's CA, as the Raft log records it. A member does not have the
	// secret, and proves itself with a certificate from that CA instead.
	Endorsement string `json:"endorsement,omitempty"`
}

// Error codes of a request. The sender cannot authenticate an error, so it may only wait because of one.
const (
	codeOtherSecret = "OTHER_SECRET"     // a blank machine has a different secret
	codeNotAccepted = "SECRET_NOT_VALID" // a member does not accept the secret
	codeNotEnrolled = "NOT_ENROLLED"     // the cluster has not accepted the token
	codeTokenSpent  = "TOKEN_SPENT"      // the token has expired or was revoked
	codeBadProof    = "BAD_PROOF"        // the signature is invalid
)

// decodeRequest decodes a request on the join stream, and reports whether it belongs to this package.
func decodeRequest(body []byte) (req request, ok bool) {
	err := json.Unmarshal(body, &req)
	return req, err == nil && req.Ask == askBootstrap
}

// verify checks that the sender has the secret of req.Key, and returns the channel binding. ctx is the context of
// the mesh.JoinHandler that received req.
func (req request) verify(ctx context.Context) ([]byte, error) {
	binding, err := mesh.ChannelBinding(ctx)
	if err != nil || !secret.Verify(req.Key, req.Proof, secret.Request, binding, req.Body) {
		return nil, &mesh.RemoteError{Code: codeBadProof, Msg: "the proof of the secret does not match this connection; a proxy may be intercepting TLS"}
	}
	return binding, nil
}

// verifiedReply is a reply that comes from a holder of the secret. Exactly one of blank and member is set.
type verifiedReply struct {
	blank  *decide.Machine
	member *decide.Member
	ca     pki.Fingerprint // the member's CA
}

var errUnproven = errors.New("the answer does not prove knowledge of the secret")

// call sends a request with the given body, and authenticates the reply.
func call(ctx context.Context, to netip.AddrPort, s secret.Secret, body []byte) (verifiedReply, error) {
	var conn tls.ConnectionState
	var binding []byte
	response, err := mesh.UnverifiedJoinCall(ctx, to, func(cs tls.ConnectionState, b []byte) []byte {
		conn, binding = cs, b
		out, _ := json.Marshal(request{Ask: askBootstrap, Key: s.Key, Proof: s.Sign(secret.Request, binding, body), Body: body}) // cannot fail
		return out
	})
	if err != nil {
		return verifiedReply{}, err
	}
	return verifyReply(response, s.Key, conn, binding)
}

// verifyReply decodes a reply that arrived on the connection conn, and checks it against the public key of the
// secret.
func verifyReply(response []byte, key string, conn tls.ConnectionState, binding []byte) (verifiedReply, error) {
	var rep reply
	if json.Unmarshal(response, &rep) != nil {
		return verifiedReply{}, errUnproven
	}
	if secret.Verify(key, rep.Proof, secret.Reply, binding, rep.Body) {
		var m decide.Machine
		if err := json.Unmarshal(rep.Body, &m); err != nil {
			return verifiedReply{}, err
		}
		return verifiedReply{blank: &m}, nil
	}
	for _, cert := range slices.Backward(conn.PeerCertificates) {
		ca := pki.FingerprintOf(cert)
		if secret.Verify(key, rep.Endorsement, secret.Cluster, ca[:], nil) && pki.PinnedClientConfig(ca, mesh.ALPNJoin).VerifyConnection(conn) == nil {
			var m decide.Member
			if err := json.Unmarshal(rep.Body, &m); err != nil {
				return verifiedReply{}, err
			}
			return verifiedReply{member: &m, ca: ca}, nil
		}
	}
	return verifiedReply{}, errUnproven
}
