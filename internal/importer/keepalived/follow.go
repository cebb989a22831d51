package keepalived

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

var (
	// patroniLeaderURL matches the URLs at which Patroni answers with status 200 only on the leader (see
	// docs/rest_api.rst in Patroni).
	patroniLeaderURL = lazyregexp.New(`^(http://)?((localhost|127\.0\.0\.1|\[::1\]):8008(/|/primary|/master|/leader|/read-write)?)$`)
	// leaderCheckHint matches text that suggests that a check tests for a leader in some other way.
	leaderCheckHint = lazyregexp.New(
		`(?i):8008/(primary|master|leader|read-write)|patronictl|pg_is_in_recovery|role:master|@@(global\.)?read_only|wsrep_local_index|is(master|WritablePrimary)\b`)
)

// convertPatroniCheck converts a check that only queries Patroni into a 'follow' resource, and reports whether
// it did. Other leader checks only get a suggestion in the report, because they are shell commands and 'follow'
// requires a script.
func (im *importer) convertPatroniCheck(c *check) (convert.Resource, bool) {
	if c.reverse || c.kind != "script" {
		return convert.Resource{}, false
	}
	if line := parseShell(exitSuffix.ReplaceAllString(c.command, "")); len(line) == 1 &&
		line[0].runsProgram("curl", "wget") && !strings.Contains(c.command, "!") {
		if i := slices.IndexFunc(line[0], patroniLeaderURL.MatchString); i >= 0 {
			if url := "http://" + patroniLeaderURL.FindStringSubmatch(line[0][i])[2]; !slices.Contains(im.followedURLs, url) {
				im.followedURLs = append(im.followedURLs, url) // two groups cannot share a resource
				im.noteMapped(c.at, "script %s becomes 'follow: %s', so the virtual IPs follow the Patroni leader", printable(c.name), url)
				return convert.Resource{Keys: []convert.Pair{{Key: "follow", Value: url}}}, true
			}
		}
	}
	if slices.ContainsFunc(c.commands, func(x shellCommand) bool { return slices.ContainsFunc(x, leaderCheckHint.MatchString) }) {
		im.noteTodo(c.at, "replace the check with 'follow:' and a URL or a script in /etc/picket/scripts (docs/how-to/replicated-agents.md)",
			"%s appears to test whether this node is a leader; as a health check, it would turn every leader change "+
				"into a failure", printable(c.name))
	}
	return convert.Resource{}, false
}
