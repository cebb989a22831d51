package keepalived

// Wants is the former name of [ReferencedFiles].
//
// Deprecated: Use [ReferencedFiles] instead.
func Wants(b []byte) []string { return ReferencedFiles(b) }
