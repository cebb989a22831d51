package witness

import (
	"bufio"
	"encoding/json"
	"io"

	"github.com/picket-ha/picket/consensus/vote"
)

// Protocol is what node and witness speak within TLS 1.3 (ALPN): a line of JSON asks, and one answers.
const Protocol = "picket-witness/1"

// MaxLine bounds a request and an answer, in bytes.
const MaxLine = 4096

// Op is what a request asks for.
type Op string

// Each of these may be repeated.
const (
	OpLook     Op = "look"
	OpCheck    Op = "check"
	OpOffer    Op = "offer"
	OpClaim    Op = "claim"
	OpWithdraw Op = "withdraw"
)

// Request is one call. Each says all about its cluster, so that it does not matter which one arrives first.
type Request struct {
	Name    string `json:"name"`
	Token   []byte `json:"token"`
	Cluster string `json:"cluster"`
	// Keys are those of the cluster's nodes, as of the entry Index of its log.
	Keys  []string `json:"keys,omitempty"`
	Index uint64   `json:"index,omitempty"`

	Op    Op         `json:"op"`
	Epoch vote.Epoch `json:"epoch,omitempty"`
	Claim vote.Claim `json:"claim,omitzero"`
}

// Response is how the vote stands after a request, or why that has failed.
type Response struct {
	Note  vote.StoredState `json:"note,omitzero"`
	Error string           `json:"error,omitempty"`
}

// Conn carries requests and answers.
type Conn struct {
	r *bufio.Reader
	w io.Writer
}

// NewConn speaks over a stream.
func NewConn(rw io.ReadWriter) Conn { return Conn{bufio.NewReaderSize(rw, MaxLine), rw} }

// Send writes one line.
func (c Conn) Send(v any) error { return json.NewEncoder(c.w).Encode(v) }

// Receive reads one line, and fails for one beyond MaxLine.
func (c Conn) Receive(v any) error {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}
