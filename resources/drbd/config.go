package drbd

import (
	"fmt"
	"html"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// config is the configuration of a resource in DRBD's own files, including the "common" section.
type config struct {
	text    string
	hosts   []string            // for each "on" section, its host names separated by spaces
	options map[string][]string // all values of each option, from any section
}

// The output of dump-xml is not always valid XML, because drbdadm leaves some values unescaped. It has one
// element per line, so it is parsed with regular expressions.
var (
	hostLine      = lazyregexp.New(`(?m)^\s*<host name="(.*)">$`)
	optionLine    = lazyregexp.New(`(?m)^\s*<option name="([^"]*)"(?: value="(.*)")?/>$`)
	picketHandler = lazyregexp.New(`^\S*picket\S*( +--socket[ =]\S+)? +drbd +fence-peer *$`)
)

// parseConfig parses the output of "drbdadm --dry-run dump-xml".
func parseConfig(text string) config {
	c := config{text: text, options: map[string][]string{}}
	for _, m := range hostLine.FindAllStringSubmatch(text, -1) {
		c.hosts = append(c.hosts, m[1])
	}
	for _, m := range optionLine.FindAllStringSubmatch(text, -1) {
		c.options[m[1]] = append(c.options[m[1]], strings.Trim(html.UnescapeString(m[2]), `"`))
	}
	return c
}

// isUnsetOrOneOf reports whether every value of the option is among the given values. It is true for an option
// that is not set.
func (c config) isUnsetOrOneOf(option string, values ...string) bool {
	return !slices.ContainsFunc(c.options[option], func(v string) bool { return !slices.Contains(values, v) })
}

// isSetTo reports whether the option is set, and has the given value wherever it is set.
func (c config) isSetTo(option, value string) bool {
	return len(c.options[option]) > 0 && c.isUnsetOrOneOf(option, value)
}

// checkSafety returns an error that lists the changes needed to ensure that no acknowledged write can be lost,
// or nil if there are none. program is the path of the picket binary.
func (c config) checkSafety(name string, isV9 bool, program string) error {
	var fixes []string
	require := func(ok bool, fix string) {
		if !ok {
			fixes = append(fixes, fix)
		}
	}
	fencing := "disk"
	if isV9 {
		fencing = "net"
	}
	handlers := c.options["fence-peer"]
	require(len(handlers) > 0 && !slices.ContainsFunc(handlers, func(h string) bool { return !picketHandler.MatchString(h) }),
		`add handlers { fence-peer "`+program+` drbd fence-peer"; }`)
	require(c.isSetTo("fencing", "resource-and-stonith"), "set "+fencing+" { fencing resource-and-stonith; }")
	require(c.isUnsetOrOneOf("protocol", "C", "c"), "set net { protocol C; }")
	require(!isV9 || c.isSetTo("auto-promote", "no"), "set options { auto-promote no; }")
	require(c.isUnsetOrOneOf("allow-two-primaries", "no"), "remove allow-two-primaries")
	require(c.isUnsetOrOneOf("become-primary-on"), "remove become-primary-on")
	// The other split-brain policies may discard the data of a node that is in the in-sync set.
	require(c.isUnsetOrOneOf("after-sb-0pri", "disconnect", "discard-zero-changes"), "remove after-sb-0pri")
	require(c.isUnsetOrOneOf("after-sb-1pri", "disconnect", "consensus", "discard-secondary"), "remove after-sb-1pri")
	for _, h := range []string{"after-resync-target", "unfence-peer"} {
		require(!strings.Contains(strings.Join(c.options[h], " "), "crm-unfence-peer"), "remove the handler "+h)
	}
	// picket identifies a peer by its host name.
	require(!strings.Contains(c.text, "<host floating="), "replace 'floating' with 'on HOST'")
	require(!strings.Contains(c.text, "<connection name="), "remove the names of the connections")
	if len(fixes) > 0 {
		return fmt.Errorf("the configuration of %s in /etc/drbd.d could lose writes: %s", name, strings.Join(fixes, ", "))
	}
	return nil
}

// checkProof returns an error that lists the further changes that "proof: replication" needs, or nil if there are none.
func (c config) checkProof(name string, isV9, startsAtBoot bool) error {
	if isV9 || len(c.hosts) != 2 {
		return fmt.Errorf("'proof: replication' requires DRBD 8.4 and two hosts for %s: remove 'proof' from the group, and configure fencing", name)
	}
	var fixes []string
	if !c.isSetTo("on-no-data-accessible", "suspend-io") {
		fixes = append(fixes, "set options { on-no-data-accessible suspend-io; } in /etc/drbd.d")
	}
	if !c.isUnsetOrOneOf("on-io-error", "detach", "call-local-io-error") {
		fixes = append(fixes, "set disk { on-io-error detach; } in /etc/drbd.d")
	}
	if startsAtBoot {
		fixes = append(fixes, "run 'systemctl disable drbd'")
	}
	if len(fixes) > 0 {
		return fmt.Errorf("with 'proof: replication', a former primary of %s could acknowledge writes: %s", name, strings.Join(fixes, ", "))
	}
	return nil
}

// quorumWarning describes a DRBD 9 quorum setting that stops the resource when one host is lost. It returns ""
// if there is none.
func (c config) quorumWarning(name string) string {
	for _, option := range []string{"quorum", "quorum-minimum-redundancy"} {
		for _, value := range c.options[option] {
			needed, _ := strconv.Atoi(value) // "off" yields 0.
			switch value {
			case "majority":
				needed = len(c.hosts)/2 + 1
			case "all":
				needed = len(c.hosts)
			}
			if needed > 1 && needed >= len(c.hosts) {
				return fmt.Sprintf("with %q, DRBD can block writes and promotions of %s after one host fails: "+
					"set options { %s off; } in /etc/drbd.d",
					option+" "+value, name, option)
			}
		}
	}
	return ""
}

// isLinkTo reports whether l, a connection of the host self, leads to the given host.
func (c config) isLinkTo(l link, self, host string) bool {
	for _, section := range c.hosts {
		if names := strings.Fields(section); slices.Contains(names, host) && !slices.Contains(names, self) {
			return len(c.hosts) == 2 || l.name == strings.Join(names, "_")
		}
	}
	return false
}
