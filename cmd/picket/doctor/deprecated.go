package doctor

import (
	"context"
	"io"
)

// Support is the former name of [WriteSupportBundle].
//
// Deprecated: Use [WriteSupportBundle] instead.
func Support(ctx context.Context, o Options, w io.Writer) (Redaction, error) {
	return WriteSupportBundle(ctx, o, w)
}
