package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert/internal/words"
)

// This file guarantees that nothing in the source is ignored silently. The values of a directive and the arguments of a
// resource are a words.List. Code that translates or reports a value takes it, and whatever is left is reported here.

const checkResult = "check that the cluster configuration does what you intend"

// reportUnused reports the values of a directive in ha.cf that were not taken.
func (im *importer) reportUnused(line int, key string, values *words.List) {
	switch unused := values.Unused(); {
	case len(unused) == 0:
	case slices.Contains([]string{"respawn", "failfast", "stonith", "stonith_host"}, key): // the values may be passwords
		im.Dropped("ha.cf", line, checkResult, "the remaining arguments of this %s line (%d in total) were not imported", key, len(unused))
	default:
		im.Dropped("ha.cf", line, checkResult, "'%s' in %s is invalid or has no effect, and was not imported",
			show(strings.Join(unused, " ")), key)
	}
}

// reportUnusedArguments reports the arguments of a resource in haresources that were not taken.
func (im *importer) reportUnusedArguments(line int, resource string, args *words.List) {
	if unused := args.Unused(); len(unused) > 0 {
		im.Dropped("haresources", line, "", "'%s' in %s has no equivalent in picket, and was not imported",
			show(strings.Join(unused, " ")), show(resource))
	}
}

// lastWins lists the directives with a single value that is imported. A later occurrence replaces an earlier one.
var lastWins = []string{"deadtime", "initdead", "auto_failback", "nice_failback", "watchdog", "cluster"}

// setting is an occurrence of such a directive.
type setting struct {
	line int
	text string
}

// overrideEarlier records an occurrence of a directive in lastWins, and reports the one that it replaces.
func (im *importer) overrideEarlier(line int, key string, values []string) {
	s := setting{line, key + " " + strings.Join(values, " ")}
	if key == "nice_failback" {
		key = "auto_failback"
	}
	if earlier, ok := im.cf.single[key]; ok && earlier.text != s.text {
		im.Dropped("ha.cf", earlier.line, "", "%s is overridden by line %d", show(earlier.text), im.SourceLine("ha.cf", line))
	}
	im.cf.single[key] = s
}
