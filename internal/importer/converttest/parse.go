package converttest

import (
	"regexp"
	"slices"

	"github.com/picket-ha/picket/internal/config"
)

// openQuestion matches the advice for a service about whose data only the administrator can decide.
var openQuestion = regexp.MustCompile(`'may_run_twice: true'|'data: disposable'|move this entry below it|move the storage above it`)

// Parse is like [config.ParseCluster], but accepts a file that is refused only because of such services. An importer must not answer for
// the administrator, so "picket import" passes those errors on.
func Parse(name string, file []byte) (config.Cluster, error) {
	c, err := config.ParseCluster(name, file)
	if err == nil {
		return c, nil
	}
	stored, _ := config.ParseStoredCluster(name, file)
	if len(stored.Unsafe) == 0 || slices.ContainsFunc(stored.Unsafe, func(d config.Diag) bool { return !openQuestion.MatchString(d.Fix) }) {
		return c, err
	}
	return stored, nil
}
