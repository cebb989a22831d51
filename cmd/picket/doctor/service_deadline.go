package doctor

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func collectDeadlineCoverage(s control.Status) map[string]control.DeadlineCoverage {
	out := map[string]control.DeadlineCoverage{}
	for _, g := range s.Groups {
		if g.Deadline != nil {
			out[g.Name] = *g.Deadline
		}
	}
	return out
}

func (j *checker) checkServiceDeadline() {
	if j.facts.NoFence != "" {
		j.reportSkipped(j.facts.NoFence)
		return
	}
	for _, group := range slices.Sorted(maps.Keys(j.facts.Deadlines)) {
		d := j.facts.Deadlines[group]
		switch text := "group " + group + ": " + d.Text(); d.Cause {
		case "":
			j.report(group, OK, text+", but not local clients that use a Unix socket", "")
		case control.UncoveredEscapes:
			j.report(group, Bad, text, "remove the cause, because this service can stay reachable on a failed node (see docs/concepts/service-deadline.md)")
		case control.UncoveredUnverified:
			j.reportSkipped(text)
		default: // This is the administrator's choice, and a warning would change the exit code after an upgrade.
			j.report(group, OK, text, "")
		}
	}
	j.reportOKIfNoFindings("no group fails over without fencing")
}
