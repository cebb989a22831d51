package doctor

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestAddressDeadlineFindings checks that only a node that should have a deadline, but has none, causes a warning.
func TestAddressDeadlineFindings(t *testing.T) {
	j := checker{facts: Facts{Fence: []FenceFacts{
		{Node: "node1", AddressDeadline: &control.AddressDeadlineStatus{Armed: true, DeadlineMS: 2400, WaitMS: 2680}},
		{Node: "node2", AddressDeadline: &control.AddressDeadlineStatus{WaitMS: 4555, Why: "the kernel is too old"}},
		{Node: "witness"},
	}}}
	j.checkAddressDeadline()
	if f := j.findings; len(f) != 2 || f[0].Level != OK || !strings.Contains(f[0].Text, "2.7s") ||
		f[1].Level != Warn || !strings.Contains(f[1].Text, "4.6s for its virtual IPs to expire: the kernel is too old") {
		t.Errorf("got %+v", f)
	}
}

// TestServiceDeadlineFindings checks that only a service that escapes its deadline causes a failure, which names it.
func TestServiceDeadlineFindings(t *testing.T) {
	j := checker{facts: Facts{Deadlines: collectDeadlineCoverage(control.Status{Groups: []control.GroupStatus{
		{Name: "a", Deadline: &control.DeadlineCoverage{Covers: control.CoversServices}},
		{Name: "b", Deadline: &control.DeadlineCoverage{Covers: control.CoversAddresses, Cause: control.UncoveredNotEnabled}},
		{Name: "c", Deadline: &control.DeadlineCoverage{Covers: control.CoversAddresses, Cause: control.UncoveredEscapes, Why: "a container"}},
		{Name: "fenced"},
	}})}}
	j.checkServiceDeadline()
	if f := j.findings; len(f) != 3 || f[0].Level != OK || f[1].Level != OK || f[2].Level != Bad || !strings.Contains(f[2].Text, "a container") {
		t.Errorf("got %+v", f)
	}
}
