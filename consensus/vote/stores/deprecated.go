package stores

import (
	"github.com/picket-ha/picket/consensus/vote"
)

// Use is the former name of [Options].
//
// Deprecated: Use [Options] instead.
type Use = Options

// Made is the former name of [SettingsFingerprint].
//
// Deprecated: Use [SettingsFingerprint] instead.
func Made(p vote.Place, opts Options) string { return SettingsFingerprint(p, opts) }

// Survives is the former name of [DescribeTolerance].
//
// Deprecated: Use [DescribeTolerance] instead.
func Survives(address string) string { return DescribeTolerance(address) }

// Parse is the former name of [CanonicalAddress].
//
// Deprecated: Use [CanonicalAddress] instead.
func Parse(address string) (string, error) { return CanonicalAddress(address) }
