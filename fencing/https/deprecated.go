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

// First is the former name of [GetFirst].
//
// Deprecated: Use [GetFirst] instead.
func First(ctx context.Context, clients []*Client, path string) (*Client, Response, error) {
	return GetFirst(ctx, clients, path)
}

// File is the former name of [ReadFilePath].
//
// Deprecated: Use [ReadFilePath] instead.
func File(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	return ReadFilePath(e, f, example)
}

// Trusted is the former name of [ReadTrusted].
//
// Deprecated: Use [ReadTrusted] instead.
func Trusted(e *clusterfile.Entry, f clusterfile.Field) bool { return ReadTrusted(e, f) }

// Timeout is the former name of [ReadTimeout].
//
// Deprecated: Use [ReadTimeout] instead.
func Timeout(e *clusterfile.Entry, f clusterfile.Field) time.Duration { return ReadTimeout(e, f) }

// Command is the former name of [Client.SendCommand].
//
// Deprecated: Use [Client.SendCommand] instead.
func (c *Client) Command(ctx context.Context, path string, contentType string, body string) (bool, Response, error) {
	return c.SendCommand(ctx, path, contentType, body)
}

// Refusal is the former name of [Client.StatusError].
//
// Deprecated: Use [Client.StatusError] instead.
func (c *Client) Refusal(a Response, what string) *call.Error { return c.StatusError(a, what) }
