//go:build !soak

package tier

// Soak reports whether the tests were built with the build tag "soak".
const Soak = false
