package control

// DeadlineCoverage says what the kernel of a group's active node cuts off from the network before another node takes over.
type DeadlineCoverage struct {
	// Covers is [CoversAddresses] or [CoversServices].
	Covers string `json:"covers"`
	// Cause is one of the Uncovered constants, and Why explains it. Both are empty if the services are covered.
	Cause string `json:"cause,omitempty"`
	Why   string `json:"why,omitempty"`
}

// The values of DeadlineCoverage.Covers.
const (
	CoversAddresses = "addresses"
	CoversServices  = "services" // in addition to the addresses
)

// The values of DeadlineCoverage.Cause.
const (
	UncoveredNoServices = "no_services"
	UncoveredNotEnabled = "not_enabled"
	UncoveredUnverified = "unverified"
	UncoveredEscapes    = "escapes"
)

// Text returns a description for display. A group with services need not have an address.
func (d DeadlineCoverage) Text() string {
	switch {
	case d.Covers == CoversServices:
		return "the deadline covers its services"
	case d.Cause == UncoveredNoServices:
		return "the deadline covers only addresses: " + d.Why
	case d.Cause == UncoveredUnverified:
		return "the deadline may not cover its services: " + d.Why
	}
	return "the deadline does not cover all of its services: " + d.Why
}
