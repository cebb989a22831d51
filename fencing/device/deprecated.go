package device

// Use is the former name of [Params].
//
// Deprecated: Use [Params] instead.
type Use = Params

// About is the former name of [Info].
//
// Deprecated: Use [Info] instead.
type About = Info

// Inline is the former name of [InlineSecret].
//
// Deprecated: Use [InlineSecret] instead.
type Inline = InlineSecret
