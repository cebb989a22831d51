package script

// Usual is the former name of [DefaultTimeout].
//
// Deprecated: Use [DefaultTimeout] instead.
const Usual = DefaultTimeout
