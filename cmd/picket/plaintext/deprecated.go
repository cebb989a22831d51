package plaintext

// Meant is the former name of [ASCIIEquivalent].
//
// Deprecated: Use [ASCIIEquivalent] instead.
func Meant(r rune) (string, string, bool) { return ASCIIEquivalent(r) }

// Plain is the former name of [ReplaceTypography].
//
// Deprecated: Use [ReplaceTypography] instead.
func Plain(s string) string { return ReplaceTypography(s) }
