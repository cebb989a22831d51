package witness

// Whole is the former name of [Address.FullString].
//
// Deprecated: Use [Address.FullString] instead.
func (a Address) Whole() string { return a.FullString() }

// Answer is the former name of [Response].
//
// Deprecated: Use [Response] instead.
type Answer = Response
