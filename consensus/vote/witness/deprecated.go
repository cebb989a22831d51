package witness

// Whole is the former name of [Address.StringWithSecret].
//
// Deprecated: Use [Address.StringWithSecret] instead.
func (a Address) Whole() string { return a.StringWithSecret() }

// Answer is the former name of [Response].
//
// Deprecated: Use [Response] instead.
type Answer = Response
