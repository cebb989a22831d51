package agent

import (
	"encoding/base64"
	"fmt"
	"html"
	"net/url"
	"strings"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

var (
	offPattern            = lazyregexp.New(`(?i)\boff\b`)
	statusOffPattern      = lazyregexp.New(`(?i)\bstatus:\s*off\b`)
	alreadyPattern        = lazyregexp.New(`(?i)\balready\b`)
	loginFailedPattern    = lazyregexp.New(`(?i)unable to connect/login|login denied`)
	connectionLostPattern = lazyregexp.New(`(?i)connection (lost|timed out)`)
	privilegePattern      = lazyregexp.New(`(?i)correct privileges`)
	usagePattern          = lazyregexp.New(`(?i)you have to|for usage|unrecognised action`)
	uuidPattern           = lazyregexp.New(`(?i)\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b`)
)

// parseStatus interprets the result of the 'status' action. ok is false if the result is inconclusive. Exit
// code 2 means off, but it also signals invalid arguments (EC_BAD_ARGS in fencing.py, and in shells). It
// therefore counts as off only if the output contains the word "off" or the agent printed nothing.
func parseStatus(got runResult) (on, ok bool) {
	switch got.code {
	case 0:
		return true, !statusOffPattern.MatchString(got.stdout)
	case 2:
		return false, offPattern.MatchString(got.stdout) || strings.TrimSpace(got.stdout+got.stderr) == ""
	}
	return false, false
}

// classifyFailure classifies a failed run by the exit codes of fencing.py and by the agent's output. The output
// is needed because version 4.12.1 exits with code 1 for every failure.
func classifyFailure(got runResult) call.Fault {
	text := got.stdout + got.stderr
	switch {
	case got.code == 3 || loginFailedPattern.MatchString(text):
		return call.FaultLogin
	case got.code == 11 || privilegePattern.MatchString(text):
		return call.FaultPrivilege
	case got.code == 4 || got.code == 5 || connectionLostPattern.MatchString(text):
		return call.FaultUnreachable
	case got.code == 2 || got.code == 10 || usagePattern.MatchString(text):
		return call.FaultProtocol
	}
	return call.FaultTimeout
}

// listedMachine is one entry in the output of the 'list' action.
type listedMachine struct{ port, uuid string }

// parseMachines parses the output of the 'list' action. Each line has the form 'plug,alias', where one of the
// two is a UUID; fence_virt separates them with spaces instead. Lines without a UUID are skipped.
func parseMachines(list string, method known.LookupMethod) (out []listedMachine) {
	for l := range strings.Lines(list) {
		loc := uuidPattern.FindStringIndex(l)
		if loc == nil {
			continue
		}
		const separators = " \t\r\n,"
		m := listedMachine{uuid: l[loc[0]:loc[1]], port: strings.Trim(l[:loc[0]], separators)}
		if method == known.ByAlias {
			m.port = strings.Trim(l[loc[1]:], separators)
		} else if m.port == "" {
			m.port = m.uuid
		}
		out = append(out, m)
	}
	return out
}

// listContains reports whether the 'plug,alias' lines in list include the machine at port. The machine's name
// may itself contain a comma.
func listContains(list, port string) bool {
	for l := range strings.Lines(list) {
		l = strings.ToLower(strings.TrimSpace(l))
		if strings.HasPrefix(l, strings.ToLower(strings.TrimSpace(port))+",") {
			return true
		}
	}
	return false
}

// findMachine returns the node's machine from list: the one at the configured port or, if port is empty, the
// one with the UUID that the node declared. More than one match is an error, because the wrong machine could be
// fenced. If a configured port is not listed, findMachine returns the zero value and no error.
func findMachine(list []listedMachine, port, declared string) (found listedMachine, err error) {
	n := 0
	for _, m := range list {
		if port != "" && (m.port == port || strings.EqualFold(m.uuid, port)) ||
			port == "" && fencing.MatchUUID(m.uuid, declared) {
			found = m
			n++
		}
	}
	switch {
	case n == 1 || port != "" && n == 0:
		return found, nil
	case port != "":
		return listedMachine{}, fmt.Errorf("lists %d machines named %s", n, display.ShortLine(port, 120))
	case n == 0:
		return listedMachine{}, fmt.Errorf(
			"lists %d machines, but none has the node's UUID %s: check that the machine is there, or set 'port:'",
			len(list),
			declared,
		)
	}
	return listedMachine{}, fmt.Errorf("lists %d machines with the node's UUID %s: set 'port:'", n, declared)
}

// errorLine returns the line of an agent's output that best describes an error, without the prefix that the
// agent's logger adds. If that line contains part of a secret, errorLine returns a placeholder instead.
func errorLine(got runResult, secrets []string) string {
	best := ""
	for _, s := range []string{got.stdout, got.stderr} {
		for l := range strings.Lines(s) {
			_, after, logged := strings.Cut(l, "ERROR: ")
			if !logged {
				after = l
			}
			if after = display.ShortLine(after, 120); after != "" && !strings.HasPrefix(after, "Please use") {
				best = after
			}
		}
	}
	switch {
	case best == "":
		return "no output"
	case containsSecret(best, secrets):
		return "its output contains part of a secret and is not shown"
	}
	return best
}

// minLeakLength is the length of the shortest part of a secret that must not be shown.
const minLeakLength = 5

// containsSecret reports whether text contains part of any of the secrets, either verbatim or in a common
// encoding.
func containsSecret(text string, secrets []string) bool {
	text = strings.ToLower(text)
	for _, secret := range secrets {
		forms := []string{
			secret,
			display.ShortLine(secret, 120),
			url.QueryEscape(secret),
			url.PathEscape(secret),
			html.EscapeString(secret),
			fmt.Sprintf("%q", secret),
			fmt.Sprintf("%x", secret),
			strings.ReplaceAll(secret, "'", `'\''`),
		}
		for i := range 3 { // after a user name, the secret can have any of the three base64 alignments
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(secret + "   ")[min(i, len(secret)):]))
		}
		for _, f := range forms {
			f = strings.ToLower(f)
			if f != "" && len(f) < minLeakLength && strings.Contains(text, f) {
				return true
			}
			for i := 0; i+minLeakLength <= len(f); i++ {
				if strings.Contains(text, f[i:i+minLeakLength]) {
					return true
				}
			}
		}
	}
	return false
}
