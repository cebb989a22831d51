package postgresql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
)

// Override is a line of a node's own configuration files that has no effect because picket sets the parameter.
type Override struct {
	Name string `json:"name"`
	File string `json:"file"`
	Line int    `json:"line"`
	// Why says what takes precedence.
	Why string `json:"why"`
}

const whyDeclared = "the cluster configuration sets it"

// String describes the override for a person.
func (o Override) String() string {
	return fmt.Sprintf("%s in %s:%d (%s)", o.Name, o.File, o.Line, o.Why)
}

// findOverrides returns the user's settings that the managed settings, or the limits of the next start, contradict.
func (s *diskState) findOverrides(managed settings) (list []Override) {
	all, raised := maps.Clone(managed), s.limitOptions(s.standbyLimits())
	maps.Copy(all, raised)
	for _, name := range all.names() {
		a := s.files.last(name)
		_, declared := s.applied.Parameters[name]
		isExtended := name == standbySlotsParameter || name == listenParameter && !declared // picket only adds to these lists.
		if a.name == "" || !all.contradicts(name, a.value) || isExtended {
			continue
		}
		why := "replication requires another value"
		if name == "restore_command" {
			why = "standbys only stream; picket itself uses the command for recoveries and to check the archive"
		} else if declared {
			why = whyDeclared
		} else if raised[name] != "" {
			why = "replication requires " + raised[name] + " until it is lowered on all nodes and the primary is restarted"
		}
		list = append(list, Override{name, a.file, a.line, why})
	}
	return list
}

func joinOverrides(list []Override) string {
	var texts []string
	for _, o := range list {
		texts = append(texts, o.String())
	}
	return strings.Join(texts, ", ")
}

// reportOverrides emits an event for the settings that have become ineffective, or have been changed to no effect.
func (d *dbServer) reportOverrides(managed settings) {
	known := settings{}
	fresh := slices.DeleteFunc(d.findOverrides(managed), func(o Override) bool {
		known[o.Name] = digest(o.File + "=" + d.files.last(o.Name).value)
		return d.applied.Reported[o.Name] == known[o.Name]
	})
	if !maps.Equal(known, d.applied.Reported) && d.updateApplied(func(a *appliedSettings) { a.Reported = known }) == nil && len(fresh) > 0 {
		d.tell(reason.DatabaseSettingOverridden, "settings", joinOverrides(fresh))
	}
}
