// Package e2e contains end-to-end tests that run scenarios on clusters of real picket daemons in network
// namespaces. The scenarios include the scenes of the demo and the faults that must never cause split brain.
// Observers that are independent of picket check the scenarios (see integration/check).
package e2e
