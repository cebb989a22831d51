package postgresql

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// askedDefaults holds the limits that each server program uses without a configuration, by the program's path.
var askedDefaults sync.Map

// askDefaultsScript prints the defaults that the program $0 has for the parameters $@. No data directory is involved.
const askDefaultsScript = `for name; do
	"$0" -C "$name" -D / -c config_file=/dev/null -c data_directory=/nonexistent
done`

// limitNames returns the names of the limits that this version has.
func (o options) limitNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(assumedLimits)), func(name string) bool {
		return name == originsLimit && !o.has(separateOriginsLimit)
	})
}

// askLimitDefaults sets s.limitDefaults, unless the program cannot be run at the moment.
func (s *diskState) askLimitDefaults(ctx context.Context) {
	program, names := s.programPath("postgres"), s.limitNames()
	if cached, ok := askedDefaults.Load(program); ok {
		s.limitDefaults = cached.(limits)
		return
	}
	if !exists(program) {
		return
	}
	out, err := s.runAsPostgres(ctx, s.id+"/defaults", append([]string{"/bin/sh", "-ec", askDefaultsScript, program}, names...)...)
	values, defaults := strings.Fields(out), limits{}
	if err != nil || len(values) != len(names) {
		return
	}
	for i, name := range names {
		if defaults[name], err = strconv.ParseInt(values[i], 10, 64); err != nil {
			return
		}
	}
	askedDefaults.Store(program, defaults)
	s.limitDefaults = defaults
}
