package witness

import (
	"bufio"
	"encoding/json"
	"io"

	"github.com/picket-ha/picket/consensus/vote"
)

// Protocol is the ALPN name of the witness protocol, which runs over TLS 1.3. Each request and each response is
// one line of JSON.
const Protocol = "picket-witness/1"

// MaxLine is the maximum size in bytes of a request or response.
const MaxLine = 4096

// Op is the operation that a request performs.
type Op string

// These are the operations, all of which are idempotent. OpLook reads a vote. Each of the others corresponds to
// the vote.Store method of the same name.
const (
	OpLook     Op = "look"
	OpCheck    Op = "check"
	OpOffer    Op = "offer"
	OpClaim    Op = "claim"
	OpWithdraw Op = "withdraw"
)

// Request is a request to the witness server. Every request describes its cluster in full, so it does not
// matter which one arrives first.
type Request struct {
	Name    string `json:"name"`
	Token   []byte `json:"token"`
	Cluster string `json:"cluster"`
	// Keys holds the key hashes of the cluster's nodes as of the Raft log entry Index.
	Keys  []string `json:"keys,omitempty"`
	Index uint64   `json:"index,omitempty"`

	Op    Op         `json:"op"`
	Epoch vote.Epoch `json:"epoch,omitempty"`
	Claim vote.Claim `json:"claim,omitzero"`
}

// Response contains the state of the vote after a request, or the reason why the request failed.
type Response struct {
	Note  vote.StoredState `json:"note,omitzero"`
	Error string           `json:"error,omitempty"`
}

// Conn sends and receives requests and responses.
type Conn struct {
	r *bufio.Reader
	w io.Writer
}

// NewConn returns a Conn that uses the stream rw.
func NewConn(rw io.ReadWriter) Conn { return Conn{bufio.NewReaderSize(rw, MaxLine), rw} }

// Send writes v as one line of JSON.
func (c Conn) Send(v any) error { return json.NewEncoder(c.w).Encode(v) }

// Receive decodes one line of JSON into v. It fails if the line is longer than MaxLine.
func (c Conn) Receive(v any) error {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}
