//go:build slow

package tier

// Slow reports whether the tests were built with the build tag "slow".
const Slow = true
