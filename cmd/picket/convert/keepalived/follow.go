package keepalived

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

var (
	// patroni matches the URLs at which Patroni answers 200 on the leader alone (docs/rest_api.rst of Patroni).
	patroni = regexp.MustCompile(`^(http://)?((localhost|127\.0\.0\.1|\[::1\]):8008(/|/primary|/master|/leader|/read-write)?)$`)
	// asksLeader matches what other checks of a leader have in them.
	asksLeader = regexp.MustCompile(
		`(?i):8008/(primary|master|leader|read-write)|patronictl|pg_is_in_recovery|role:master|@@(global\.)?read_only|wsrep_local_index|is(master|WritablePrimary)\b`)
)

// follow makes a resource of a check that does nothing but ask Patroni. Of other checks of a leader it says what they
// could be: their commands are for a shell, and 'follow' takes a script.
func (im *importer) follow(c *check) (convert.Resource, bool) {
	if c.reverse || c.kind != "script" {
		return convert.Resource{}, false
	}
	if line := calls(exits.ReplaceAllString(c.command, "")); len(line) == 1 && line[0].is("curl", "wget") && !strings.Contains(c.command, "!") {
		if i := slices.IndexFunc(line[0], patroni.MatchString); i >= 0 {
			if url := "http://" + patroni.FindStringSubmatch(line[0][i])[2]; !slices.Contains(im.followed, url) {
				im.followed = append(im.followed, url) // two groups cannot have one resource
				im.mapped(c.at, "script %s becomes 'follow: %s', so the virtual IPs follow the Patroni leader", show(c.name), url)
				return convert.Resource{Keys: []convert.Pair{{Key: "follow", Value: url}}}, true
			}
		}
	}
	if slices.ContainsFunc(c.calls, func(x call) bool { return slices.ContainsFunc(x, asksLeader.MatchString) }) {
		im.todo(c.at, "replace the check with 'follow:' and a URL or a script in /etc/picket/scripts (docs/how-to/replicated-agents.md)",
			"%s appears to test whether this node is a leader; as a health check, it would turn every leader change "+
				"into a failure", show(c.name))
	}
	return convert.Resource{}, false
}
