package launcher

// ErrAway is the former name of [ErrUnavailable].
//
// Deprecated: Use [ErrUnavailable] instead.
var ErrAway = ErrUnavailable

// Use is the former name of [SetClient].
//
// Deprecated: Use [SetClient] instead.
func Use(c *Client) { SetClient(c) }

// Used is the former name of [InUse].
//
// Deprecated: Use [InUse] instead.
func Used() bool { return InUse() }
