package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/internal/words"
)

// This file guarantees that nothing in the source is ignored silently. The values of a directive and the arguments of a
// resource are a words.List. Code that translates or reports a value takes it, and whatever is left is reported here.

const reviewRemedy = "check that the cluster configuration does what you intend"

// reportUnused reports the values of a directive in ha.cf that were not taken.
func (im *importer) reportUnused(line int, key string, values *words.List) {
	switch unused := values.Unused(); {
	case len(unused) == 0:
	case slices.Contains([]string{"respawn", "failfast", "stonith", "stonith_host"}, key): // the values may be passwords
		im.NoteDropped("ha.cf", line, reviewRemedy, "the remaining arguments of this %s line (%d in total) were not imported", key, len(unused))
	default:
		im.NoteDropped("ha.cf", line, reviewRemedy, "'%s' in %s is invalid or has no effect, and was not imported",
			printable(strings.Join(unused, " ")), key)
	}
}

// reportUnusedArguments reports the arguments of a resource in haresources that were not taken.
func (im *importer) reportUnusedArguments(line int, resource string, args *words.List) {
	if unused := args.Unused(); len(unused) > 0 {
		im.NoteDropped("haresources", line, "", "'%s' in %s has no equivalent in picket, and was not imported",
			printable(strings.Join(unused, " ")), printable(resource))
	}
}

// lastWins lists the directives with a single value that is imported. A later occurrence replaces an earlier one.
var lastWins = []string{"deadtime", "initdead", "auto_failback", "nice_failback", "watchdog", "cluster"}

// directiveOccurrence is one occurrence of a directive in lastWins.
type directiveOccurrence struct {
	line int
	text string
}

// recordLastWinsDirective records an occurrence of a directive in lastWins, and reports the one that it replaces.
func (im *importer) recordLastWinsDirective(line int, key string, values []string) {
	s := directiveOccurrence{line, key + " " + strings.Join(values, " ")}
	if key == "nice_failback" {
		key = "auto_failback"
	}
	if earlier, ok := im.cf.lastSettings[key]; ok && earlier.text != s.text {
		im.NoteDropped("ha.cf", earlier.line, "", "%s is overridden by line %d", printable(earlier.text), line)
	}
	im.cf.lastSettings[key] = s
}
