package known

// Finding is the former name of [LookupMethod].
//
// Deprecated: Use [LookupMethod] instead.
type Finding = LookupMethod

// Off is the former name of [OffSemantics].
//
// Deprecated: Use [OffSemantics] instead.
type Off = OffSemantics

// OffOf is the former name of [OffSemanticsOf].
//
// Deprecated: Use [OffSemanticsOf] instead.
func OffOf(agent string) OffSemantics { return OffSemanticsOf(agent) }

// List is the former name of [ListQuery].
//
// Deprecated: Use [ListQuery] instead.
type List = ListQuery

// Secret is the former name of [IsSecret].
//
// Deprecated: Use [IsSecret] instead.
func Secret(s string) bool { return IsSecret(s) }

// HostMap is the former name of [ParseHostMap].
//
// Deprecated: Use [ParseHostMap] instead.
func HostMap(s string) map[string]string { return ParseHostMap(s) }
