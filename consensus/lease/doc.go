// Package lease implements the timekeeping of the lease protocol that consensus/DESIGN.md describes.
//
// Owner tracks the renewals and the lease of a node that runs groups, and Feeder decides when that node may
// feed its watchdog. Stamps records when leases were granted, for the node that grants them or waits for them
// to end. WatchdogBound and ExpiryWait compute the lengths of those waits.
//
// The package is pure. All times are readings of the caller's own monotonic clock, and the clocks of two nodes
// are never compared.
package lease
