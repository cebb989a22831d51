package keepalived

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

var (
	// patroniLeaderURL matches the URLs at which Patroni answers 200 on the leader alone (docs/rest_api.rst of Patroni).
	patroniLeaderURL = regexp.MustCompile(`^(http://)?((localhost|127\.0\.0\.1|\[::1\]):8008(/|/primary|/master|/leader|/read-write)?)$`)
	// leaderCheckHint matches what other checks of a leader have in them.
	leaderCheckHint = regexp.MustCompile(
		`(?i):8008/(primary|master|leader|read-write)|patronictl|pg_is_in_recovery|role:master|@@(global\.)?read_only|wsrep_local_index|is(master|WritablePrimary)\b`)
)

// convertFollowCheck makes a resource of a check that does nothing but ask Patroni. Of other checks of a leader it says what they
// could be: their commands are for a shell, and 'follow' takes a script.
func (im *importer) convertFollowCheck(c *check) (convert.Resource, bool) {
	if c.reverse || c.kind != "script" {
		return convert.Resource{}, false
	}
	if line := parseShell(exitSuffix.ReplaceAllString(c.command, "")); len(line) == 1 && line[0].runsProgram("curl", "wget") && !strings.Contains(c.command, "!") {
		if i := slices.IndexFunc(line[0], patroniLeaderURL.MatchString); i >= 0 {
			if url := "http://" + patroniLeaderURL.FindStringSubmatch(line[0][i])[2]; !slices.Contains(im.followedURLs, url) {
				im.followedURLs = append(im.followedURLs, url) // two groups cannot have one resource
				im.mapped(c.at, "script %s becomes 'follow: %s', so the virtual IPs follow the Patroni leader", printable(c.name), url)
				return convert.Resource{Keys: []convert.Pair{{Key: "follow", Value: url}}}, true
			}
		}
	}
	if slices.ContainsFunc(c.commands, func(x shellCommand) bool { return slices.ContainsFunc(x, leaderCheckHint.MatchString) }) {
		im.todo(c.at, "replace the check with 'follow:' and a URL or a script in /etc/picket/scripts (docs/how-to/replicated-agents.md)",
			"%s appears to test whether this node is a leader; as a health check, it would turn every leader change "+
				"into a failure", printable(c.name))
	}
	return convert.Resource{}, false
}
