package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Limits of the cluster configuration. maxClonedChecks leaves room for the 'follow' resources, which count toward the
// same limit.
const (
	maxGroupChecks  = 32
	maxClonedChecks = state.MaxReplicas / 2
	maxCommandBytes = 4000
	maxCheckTimeout = 10 * time.Minute
)

// defaultCheckTimeout is the timeout of a built-in check that does not set one.
const defaultCheckTimeout = 5 * time.Second

// maxRiseTime limits how long 'rise' may delay the start of a group.
const maxRiseTime = time.Minute

// serviceStartTimeout is how long a check that runs last in its group may take to succeed, for example while a
// service started by the notify programs comes up.
const serviceStartTimeout = 30 * time.Second

// convertCheck adds a built-in health check for c to the group, or reports why it cannot. dependency is the result of
// describeCheckDependency. It reports whether the check runs on every node.
func (im *importer) convertCheck(g *group, n *node, c *check, dependency string) (cloned bool) {
	const consequence = "the virtual IPs stay on a node where it would fail"
	switch command := c.effectiveCommand(); {
	case command == "":
		im.noteLost(c.at, "write the command on one line inside one pair of double quotes, and import again",
			"%s %s was not imported, because it has no command that the importer can parse; %s", c.kind, printable(c.name), consequence)
		return false
	case len(g.checks) == maxGroupChecks || len(command) > maxCommandBytes || strings.ContainsAny(command, "\x00\r\n"):
		im.noteLost(c.at, "put the commands into one script, and add 'checks: [{command: /usr/local/bin/check, precondition: true}]' to the group",
			"%s %s was not imported, because the group has too many checks, or the command is too long or contains a line break; %s",
			c.kind, printable(c.name), consequence)
		return false
	}
	keys := im.probeKeys(g, n, c)
	keys = append(keys, textPair("name", g.reserveCheckName(c.name)))
	schedule, riseTime := g.scheduleKeys(c)
	what := c.kind + " " + printable(c.name)
	if c.effectiveCommand() != c.command {
		what += ", which has 'reverse' and is therefore inverted,"
	}
	switch cloned = dependency == "" && c.weight != 0 && im.clonedChecks < maxClonedChecks; {
	case dependency != "":
		timeout := display.Duration(serviceStartTimeout + 2*riseTime)
		schedule = append(schedule, convert.Pair{Key: "start_timeout", Value: timeout}, convert.Pair{Key: "on_fail", Value: "move"})
		im.noteMapped(c.at, "%s may depend on %s, so it is checked last: it must pass within %s, and the group moves when it fails",
			what, dependency, timeout)
		if g.failback {
			im.noteMapped(c.at, "unlike keepalived, picket runs %s only on the node that starts the group, so a failback to a node "+
				"where it fails interrupts the service briefly; remove 'failback' to avoid that", printable(c.name))
		}
	case cloned:
		im.clonedChecks++
		keys = append(keys, convert.Pair{Key: "clone", Value: "true"})
		im.noteMapped(c.at, "%s has a weight and becomes a check on every node: the virtual IPs start only on a node where it passes, and "+
			"leave a node where it fails if it passes on another", what)
	default:
		keys = append(keys, convert.Pair{Key: "precondition", Value: "true"})
		im.noteMapped(c.at, "%s becomes a precondition: the virtual IPs start only on a node where it passes, and move when it fails", what)
	}
	if riseTime > 0 && !cloned {
		im.noteMapped(c.at, "%s must pass %d times when the group starts, which adds %s to each failover; remove 'rise' to avoid that",
			printable(c.name), riseTime/normalizeInterval(c.interval)+1, display.Duration(riseTime))
	}
	if c.stopsKeepalived {
		im.noteLost(c.at, "remove the commands that stop or start services, and make the script exit with status 1 when "+
			"the service is down",
			"%s moved the virtual IPs by stopping keepalived, which has no effect under picket", printable(cmp.Or(c.script, c.name)))
	}
	g.checks = append(g.checks, convert.Resource{Keys: append(keys, schedule...)})
	return cloned
}

func (g *group) reserveCheckName(name string) string {
	if g.checkNames == nil {
		g.checkNames = map[string]bool{}
	}
	return convert.ReserveUniqueName(cmp.Or(convert.SanitizeName(name), "check"), g.checkNames)
}

// textPair returns a pair whose value YAML reads as text even if it is the word null.
func textPair(key, value string) convert.Pair {
	if strings.EqualFold(value, "null") {
		return convert.Pair{Key: key, Value: strconv.Quote(value), YAML: true}
	}
	return convert.Pair{Key: key, Value: value}
}

// scheduleKeys returns the keys that determine when c is probed, and the time that its rise adds to a start.
func (g *group) scheduleKeys(c *check) (keys []convert.Pair, riseTime time.Duration) {
	interval := normalizeInterval(c.interval)
	g.markCheckTimingUsed(c, "interval", interval)
	keys = append(keys, convert.Pair{Key: "interval", Value: display.Duration(interval)})
	if c.timeout > 0 || interval > defaultCheckTimeout { // By default, keepalived allows a script its whole interval.
		timeout := min(normalizeInterval(cmp.Or(c.timeout, interval)), maxCheckTimeout)
		g.markCheckTimingUsed(c, "timeout", timeout)
		keys = append(keys, convert.Pair{Key: "timeout", Value: display.Duration(timeout)})
	}
	rise, fall := min(max(c.rise, 1), 1+int(maxRiseTime/interval)), min(max(c.fall, 1), state.MaxCheckStreak)
	g.markCheckSettingUsed(c, "rise", strconv.Itoa(rise))
	g.markCheckSettingUsed(c, "fall", strconv.Itoa(fall))
	if rise > 1 {
		keys = append(keys, convert.Pair{Key: "rise", Value: strconv.Itoa(rise)})
	}
	return append(keys, convert.Pair{Key: "fall", Value: strconv.Itoa(fall)}), time.Duration(rise-1) * interval
}

// markCheckSettingUsed is like markCheckTimingUsed for a setting whose arguments are the given words.
func (g *group) markCheckSettingUsed(c *check, keyword string, words ...string) {
	for _, n := range g.nodes {
		if own := n.findCheck(c.trackedObject); own != nil {
			for _, e := range own.block.children(keyword) {
				if len(e.words) > len(words) && slices.Equal(e.words[1:len(words)+1], words) {
					for i := range words {
						e.take(i + 1)
					}
				}
			}
		}
	}
}

var (
	// bashSyntax matches what many checks use although only bash supports it.
	bashSyntax = lazyregexp.New(`/dev/(tcp|udp)/|\[\[|&>|<\(|<<<`)
	// discardedOutput matches redirections of the output that do not affect the result of a command.
	discardedOutput = lazyregexp.New(`\s*([12&]?> ?/dev/null|2>&1)`)
	// plainCurl matches a request whose options, which are the first submatch, affect only the output and the verification
	// of the certificate.
	plainCurl = lazyregexp.New(`^(?:/usr/bin/|/bin/)?curl((?: -[fksS]+| --fail| --silent| --show-error| --insecure| -o /dev/null)+) ` +
		`((https?)://([\w.-]+|\[[0-9a-f:]+\])(?::(\d+))?(?:/[\w/.~-]{0,200})?)$`)
	curlFails    = lazyregexp.New(` -[ksS]*f| --fail`)
	curlInsecure = lazyregexp.New(` -[fsS]*k| --insecure`)
	// plainConnect matches the commands that only open a TCP connection.
	plainConnect = lazyregexp.New(`^(?:(?:/usr/bin/|/bin/)?nc -z ([\w.:-]+) (\d+)|(?:: )?< ?/dev/tcp/([\w.:-]+)/(\d+))$`)
	hostName     = lazyregexp.New(`^[A-Za-z][\w.-]{0,200}$`)
	userName     = lazyregexp.New(`^\w[\w.-]{0,63}$`)
)

// probeKeys returns the keys that select what c tests. n is the node that defines c. A command that does nothing but an
// HTTP request or a TCP connection becomes a check of that kind.
func (im *importer) probeKeys(g *group, n *node, c *check) []convert.Pair {
	command := c.effectiveCommand()
	plain := strings.Join(strings.Fields(discardedOutput.ReplaceAllString(exitSuffix.ReplaceAllString(command, ""), "")), " ")
	hasSecret := convert.ContainsSecret(command)
	if m := plainCurl.FindStringSubmatch(plain); m != nil && !hasSecret && curlFails.MatchString(m[1]) && isEndpoint(strings.Trim(m[4], "[]"), cmp.Or(m[5], "80")) {
		keys := []convert.Pair{{Key: "http", Value: m[2]}} // By default, a check accepts the same statuses as 'curl --fail'.
		if m[3] == "https" && curlInsecure.MatchString(m[1]) {
			keys = append(keys, convert.Pair{Key: "insecure", Value: "true"})
		}
		return keys
	}
	if m := plainConnect.FindStringSubmatch(plain); m != nil && isEndpoint(m[1]+m[3], m[2]+m[4]) {
		return []convert.Pair{{Key: "tcp", Value: joinEndpoint(m[1]+m[3], m[2]+m[4])}}
	}
	keys := []convert.Pair{textPair("command", command)}
	shell := "sh"
	if bashSyntax.MatchString(command) && !strings.Contains(programName(command), "bash") {
		shell, keys[0] = "bash", convert.ListPair("command", []string{"bash", "-c", command})
	}
	if hasSecret {
		what := "the command of " + printable(c.name)
		if command != c.command {
			what += ", inverted as '! (COMMAND)',"
		}
		keys[0] = convert.Pair{Key: "command", Value: "[" + shell + ", -c, " + convert.FileReference(im.moveToFile(c.at, c.name, what, command)) + "]", YAML: true}
	}
	for keyword, count := range c.quorum {
		g.markCheckSettingUsed(c, keyword, strconv.Itoa(count))
	}
	user := c.user
	if user == nil && c.kind == "script" {
		user = n.scriptUser
	}
	if g.markCheckSettingUsed(c, "user", user...); len(user) > 0 && !slices.Equal(user, []string{"root"}) {
		keys = append(keys, textPair("user", strings.Join(user, ":")))
	}
	return keys
}

// isEndpoint reports whether a cluster configuration accepts the host and the port.
func isEndpoint(host, port string) bool {
	_, err := netip.ParseAddr(host)
	n, portErr := strconv.ParseUint(port, 10, 16)
	return (err == nil || hostName.MatchString(host)) && portErr == nil && n > 0
}

// parseUser returns the user and the optional group that follow the keyword of e, or nil if they are invalid.
func parseUser(e *entry) []string {
	words := e.words[1:min(3, len(e.words))]
	if len(words) == 0 || slices.ContainsFunc(words, func(w string) bool { return !userName.MatchString(w) }) {
		return nil
	}
	return words
}

// joinEndpoint returns HOST:PORT, with an IPv6 address in brackets.
func joinEndpoint(host, port string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + port
}
