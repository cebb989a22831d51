package clusterfile

// PlainAddr is the former name of [NormalizeAddr].
//
// Deprecated: Use [NormalizeAddr] instead.
func PlainAddr(s string) string { return NormalizeAddr(s) }

// PlainPrefix is the former name of [NormalizePrefix].
//
// Deprecated: Use [NormalizePrefix] instead.
func PlainPrefix(s string) string { return NormalizePrefix(s) }

// PrefixFix is the former name of [SuggestPrefixFix].
//
// Deprecated: Use [SuggestPrefixFix] instead.
func PrefixFix(s string) string { return SuggestPrefixFix(s) }

// AddrFix is the former name of [SuggestAddrFix].
//
// Deprecated: Use [SuggestAddrFix] instead.
func AddrFix(s string, fallback string) string { return SuggestAddrFix(s, fallback) }

// Place is the former name of [Position].
//
// Deprecated: Use [Position] instead.
type Place = Position

// Where is the former name of [Field.Pos].
//
// Deprecated: Use [Field.Pos] instead.
func (f Field) Where() Position { return f.Pos() }

// Refuse is the former name of [Entry.FailIfError].
//
// Deprecated: Use [Entry.FailIfError] instead.
func (e *Entry) Refuse(at Position, err error) { e.FailIfError(at, err) }

// Clip is the former name of [TruncateAndSanitize].
//
// Deprecated: Use [TruncateAndSanitize] instead.
func Clip(s string) string { return TruncateAndSanitize(s) }

// Printable is the former name of [ReplaceUnprintable].
//
// Deprecated: Use [ReplaceUnprintable] instead.
func Printable(s string) string { return ReplaceUnprintable(s) }
