package agent

import (
	"encoding/base64"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
)

var (
	offPattern            = regexp.MustCompile(`(?i)\boff\b`)
	statusOffPattern      = regexp.MustCompile(`(?i)\bstatus:\s*off\b`)
	alreadyPattern        = regexp.MustCompile(`(?i)\balready\b`)
	loginFailedPattern    = regexp.MustCompile(`(?i)unable to connect/login|login denied`)
	connectionLostPattern = regexp.MustCompile(`(?i)connection (lost|timed out)`)
	privilegePattern      = regexp.MustCompile(`(?i)correct privileges`)
	usagePattern          = regexp.MustCompile(`(?i)you have to|for usage|unrecognised action`)
	uuidPattern           = regexp.MustCompile(`(?i)\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b`)
)

// parseStatus reads an agent's answer to 'status'; ok is false if it says nothing. Code 2 means off, but wrong
// arguments end so, too (EC_BAD_ARGS of fencing.py, and shells): it counts only with the word, or from an agent that
// prints nothing else.
func parseStatus(got runResult) (on, ok bool) {
	switch got.code {
	case 0:
		return true, !statusOffPattern.MatchString(got.stdout)
	case 2:
		return false, offPattern.MatchString(got.stdout) || strings.TrimSpace(got.stdout+got.stderr) == ""
	}
	return false, false
}

// classifyFailure classifies how an agent failed, by the codes of fencing.py and by its words: version 4.12.1 ends with 1
// whatever happened.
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

// listedMachine is an entry of an agent's list.
type listedMachine struct{ port, uuid string }

// parseMachines reads the list of an agent: 'plug,alias', one of them a UUID; fence_virt has blanks between them.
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

// listContains reports whether a machine is in the list of an agent, 'plug,alias'. Its name may have a comma.
func listContains(list, port string) bool {
	for l := range strings.Lines(list) {
		l = strings.ToLower(strings.TrimSpace(l))
		if strings.HasPrefix(l, strings.ToLower(strings.TrimSpace(port))+",") {
			return true
		}
	}
	return false
}

// findMachine finds a node's machine in a list: the one at the port that the operator wrote, else the one with the UUID
// that the node declared. Two with the same UUID count as none: the wrong one could be hit.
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
		return listedMachine{}, fmt.Errorf("lists %d machines named %s", n, toPrintableLine(port))
	case n == 0:
		return listedMachine{}, fmt.Errorf(
			"lists %d machines, but none has the node's UUID %s: check that the machine is there, or set 'port:'",
			len(list),
			declared,
		)
	}
	return listedMachine{}, fmt.Errorf("lists %d machines with the node's UUID %s: set 'port:'", n, declared)
}

// errorLine is the line of an agent's output that says most of an error, without what its logger puts before it. A line
// that holds a part of a secret is not shown at all.
func errorLine(got runResult, secrets []string) string {
	best := ""
	for _, s := range []string{got.stdout, got.stderr} {
		for l := range strings.Lines(s) {
			_, after, logged := strings.Cut(l, "ERROR: ")
			if !logged {
				after = l
			}
			if after = toPrintableLine(after); after != "" && !strings.HasPrefix(after, "Please use") {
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

// minLeakLength is how many characters in a row of a secret are too many to show.
const minLeakLength = 5

// containsSecret reports whether a text holds a part of a secret, as it is or as programs write it.
func containsSecret(text string, secrets []string) bool {
	text = strings.ToLower(text)
	for _, secret := range secrets {
		forms := []string{
			secret,
			toPrintableLine(secret),
			url.QueryEscape(secret),
			url.PathEscape(secret),
			html.EscapeString(secret),
			fmt.Sprintf("%q", secret),
			fmt.Sprintf("%x", secret),
			strings.ReplaceAll(secret, "'", `'\''`),
		}
		for i := range 3 { // behind a user's name it may begin at any of three places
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

// toPrintableLine makes one short printable line of a text of others.
func toPrintableLine(s string) string {
	s = strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return -1
		}
		return r
	}, s))
	if len(s) > 120 {
		s = strings.ToValidUTF8(s[:120], "") + "..."
	}
	return s
}
