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
	saysOff    = regexp.MustCompile(`(?i)\boff\b`)
	statusOff  = regexp.MustCompile(`(?i)\bstatus:\s*off\b`)
	saysDone   = regexp.MustCompile(`(?i)\balready\b`)
	saysLogin  = regexp.MustCompile(`(?i)unable to connect/login|login denied`)
	saysLost   = regexp.MustCompile(`(?i)connection (lost|timed out)`)
	saysRights = regexp.MustCompile(`(?i)correct privileges`)
	saysUsage  = regexp.MustCompile(`(?i)you have to|for usage|unrecognised action`)
	aUUID      = regexp.MustCompile(`(?i)\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b`)
)

// parseStatus reads an agent's answer to 'status'; ok is false if it says nothing. Code 2 means off, but wrong
// arguments end so, too (EC_BAD_ARGS of fencing.py, and shells): it counts only with the word, or from an agent that
// prints nothing else.
func parseStatus(got outcome) (on, ok bool) {
	switch got.code {
	case 0:
		return true, !statusOff.MatchString(got.out)
	case 2:
		return false, saysOff.MatchString(got.out) || strings.TrimSpace(got.out+got.err) == ""
	}
	return false, false
}

// faultOf classifies how an agent failed, by the codes of fencing.py and by its words: version 4.12.1 ends with 1
// whatever happened.
func faultOf(got outcome) call.Fault {
	text := got.out + got.err
	switch {
	case got.code == 3 || saysLogin.MatchString(text):
		return call.FaultLogin
	case got.code == 11 || saysRights.MatchString(text):
		return call.FaultPrivilege
	case got.code == 4 || got.code == 5 || saysLost.MatchString(text):
		return call.FaultUnreachable
	case got.code == 2 || got.code == 10 || saysUsage.MatchString(text):
		return call.FaultProtocol
	}
	return call.FaultTimeout
}

// machine is an entry of an agent's list.
type machine struct{ port, uuid string }

// parseMachines reads the list of an agent: 'plug,alias', one of them a UUID; fence_virt has blanks between them.
func parseMachines(list string, how known.LookupMethod) (out []machine) {
	for l := range strings.Lines(list) {
		at := aUUID.FindStringIndex(l)
		if at == nil {
			continue
		}
		const between = " \t\r\n,"
		m := machine{uuid: l[at[0]:at[1]], port: strings.Trim(l[:at[0]], between)}
		if how == known.ByAlias {
			m.port = strings.Trim(l[at[1]:], between)
		} else if m.port == "" {
			m.port = m.uuid
		}
		out = append(out, m)
	}
	return out
}

// listHas reports whether a machine is in the list of an agent, 'plug,alias'. Its name may have a comma.
func listHas(list, port string) bool {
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
func findMachine(list []machine, port, declared string) (found machine, err error) {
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
		return machine{}, fmt.Errorf("lists %d machines named %s", n, oneLine(port))
	case n == 0:
		return machine{}, fmt.Errorf(
			"lists %d machines, but none has the node's UUID %s: check that the machine is there, or set 'port:'",
			len(list),
			declared,
		)
	}
	return machine{}, fmt.Errorf("lists %d machines with the node's UUID %s: set 'port:'", n, declared)
}

// errorLine is the line of an agent's output that says most of an error, without what its logger puts before it. A line
// that holds a part of a secret is not shown at all.
func errorLine(got outcome, hide []string) string {
	best := ""
	for _, s := range []string{got.out, got.err} {
		for l := range strings.Lines(s) {
			_, after, logged := strings.Cut(l, "ERROR: ")
			if !logged {
				after = l
			}
			if after = oneLine(after); after != "" && !strings.HasPrefix(after, "Please use") {
				best = after
			}
		}
	}
	switch {
	case best == "":
		return "no output"
	case holdsSecret(best, hide):
		return "its output contains part of a secret and is not shown"
	}
	return best
}

// minLeak is how many characters in a row of a secret are too many to show.
const minLeak = 5

// holdsSecret reports whether a text holds a part of a secret, as it is or as programs write it.
func holdsSecret(text string, hide []string) bool {
	text = strings.ToLower(text)
	for _, h := range hide {
		forms := []string{
			h,
			oneLine(h),
			url.QueryEscape(h),
			url.PathEscape(h),
			html.EscapeString(h),
			fmt.Sprintf("%q", h),
			fmt.Sprintf("%x", h),
			strings.ReplaceAll(h, "'", `'\''`),
		}
		for i := range 3 { // behind a user's name it may begin at any of three places
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(h + "   ")[min(i, len(h)):]))
		}
		for _, f := range forms {
			f = strings.ToLower(f)
			if f != "" && len(f) < minLeak && strings.Contains(text, f) {
				return true
			}
			for i := 0; i+minLeak <= len(f); i++ {
				if strings.Contains(text, f[i:i+minLeak]) {
					return true
				}
			}
		}
	}
	return false
}

// oneLine makes one short printable line of a text of others.
func oneLine(s string) string {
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
