package https

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/fencing/call"
)

// Answer is the former name of [Response].
//
// Deprecated: Use [Response] instead.
type Answer = Response

// First is the former name of [GetFromFirstResponder].
//
// Deprecated: Use [GetFromFirstResponder] instead.
func First(ctx context.Context, clients []*Client, path string) (*Client, Response, error) {
	return GetFromFirstResponder(ctx, clients, path)
}

// File is the former name of [ReadFilePath].
//
// Deprecated: Use [ReadFilePath] instead.
func File(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	return ReadFilePath(e, f, example)
}

// Trusted is the former name of [ReadIdentityTrusted].
//
// Deprecated: Use [ReadIdentityTrusted] instead.
func Trusted(e *clusterfile.Entry, f clusterfile.Field) bool { return ReadIdentityTrusted(e, f) }

// Timeout is the former name of [ReadTimeout].
//
// Deprecated: Use [ReadTimeout] instead.
func Timeout(e *clusterfile.Entry, f clusterfile.Field) time.Duration { return ReadTimeout(e, f) }

// Command is the former name of [Client.SendPowerCommand].
//
// Deprecated: Use [Client.SendPowerCommand] instead.
func (c *Client) Command(ctx context.Context, path string, contentType string, body string) (bool, Response, error) {
	return c.SendPowerCommand(ctx, path, contentType, body)
}

// Refusal is the former name of [Client.StatusError].
//
// Deprecated: Use [Client.StatusError] instead.
func (c *Client) Refusal(a Response, what string) *call.Error { return c.StatusError(a, what) }

// Read is the former name of [Trust.ParseField].
//
// Deprecated: Use [Trust.ParseField] instead.
func (t *Trust) Read(e *clusterfile.Entry, f clusterfile.Field) { t.ParseField(e, f) }

// Check is the former name of [Trust.ReportConfigProblems].
//
// Deprecated: Use [Trust.ReportConfigProblems] instead.
func (t *Trust) Check(e *clusterfile.Entry) { t.ReportConfigProblems(e) }
