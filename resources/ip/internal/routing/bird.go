package routing

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// bird speaks the control protocol of BIRD 2 and later. A command is one line. Each line of the reply begins with a
// four-digit code and a hyphen, or with a space to repeat the previous code. The last line has a code and a space.
type bird struct{ connection }

// These reply codes are listed in doc/reply_codes in BIRD's source. Codes from 8000 on are errors.
const (
	birdGreeting   = "0001"
	birdProtocol   = "1002"
	birdNoRoute    = "8001"
	birdFirstError = "8000"
)

// birdLine is a line of a reply. Its code is empty if the line continues the previous one.
type birdLine struct{ code, text string }

// birdError is the last line of the reply to a command that failed.
type birdError birdLine

func (e birdError) Error() string { return fmt.Sprintf("BIRD answered %.100q", e.code+" "+e.text) }

func greetBIRD(c connection) (Daemon, error) {
	b := bird{c}
	lines, err := b.readReply()
	if err != nil {
		return nil, err
	}
	if lines[0].code != birdGreeting {
		return nil, fmt.Errorf("the socket does not belong to BIRD: it sent %.60q", lines[0].text)
	}
	if strings.HasPrefix(lines[0].text, "BIRD 1.") { // It has no channels, so every session would seem to carry nothing.
		return nil, errors.New("BIRD 1 is not supported")
	}
	return b, nil
}

func (bird) Name() string { return "BIRD" }

func (b bird) run(command string) ([]birdLine, error) {
	if _, err := io.WriteString(b, command+"\n"); err != nil {
		return nil, err
	}
	return b.readReply()
}

// readReply returns the lines of the next reply, of which there is at least one.
func (b bird) readReply() ([]birdLine, error) {
	var lines []birdLine
	for {
		s, err := b.ReadString('\n')
		switch {
		case err != nil:
			return nil, fmt.Errorf("cannot read the reply of BIRD: %w", err)
		case s[0] == ' ':
			lines = append(lines, birdLine{text: strings.TrimSpace(s)})
			continue
		case len(s) < 6 || strings.Trim(s[:4], "0123456789") != "":
			return nil, fmt.Errorf("%.60q is not a reply of BIRD", s)
		}
		line := birdLine{s[:4], strings.TrimSpace(s[5:])}
		switch lines = append(lines, line); {
		case s[4] == '-':
		case line.code >= birdFirstError:
			return nil, birdError(line)
		default:
			return lines, nil
		}
	}
}

func (b bird) Sessions() ([]Session, error) {
	protocols, err := b.run("show protocols all")
	if err != nil {
		return nil, err
	}
	// The command fails if BIRD has no BFD protocol.
	bfd, err := b.run("show bfd sessions")
	if _, refused := errors.AsType[birdError](err); err != nil && !refused {
		return nil, err
	}
	var sessions []Session
	for start, line := range protocols {
		if f := strings.Fields(line.text); line.code == birdProtocol && len(f) > 1 && f[1] == "BGP" && isPlainName(f[0]) {
			sessions = append(sessions, parseBIRDSession(f[0], protocols[start+1:], bfd))
		}
	}
	return sessions, nil
}

// parseBIRDSession reads the details of a BGP protocol, which extend up to the next protocol. bfd is the list of BFD
// sessions.
func parseBIRDSession(name string, details, bfd []birdLine) Session {
	s := Session{Name: name, State: "Down"}
	section := ""
	for _, line := range details {
		if line.code == birdProtocol {
			break
		}
		key, value, _ := strings.Cut(line.text, ":")
		switch value = strings.TrimSpace(value); {
		case strings.HasSuffix(key, " capabilities"), strings.HasPrefix(key, "Channel "):
			section = key
		case key == "BGP state" && isPlainName(value):
			s.State = value
		case key == "Neighbor address":
			peer, _, _ := strings.Cut(value, "%")
			s.BFD = slices.ContainsFunc(bfd, func(l birdLine) bool {
				f := strings.Fields(l.text)
				return len(f) > 2 && f[0] == peer && f[2] == "Up"
			})
		case key == "Hold timer": // The value is the remaining time, a slash, and the negotiated time.
			_, seconds, _ := strings.Cut(value, "/")
			s.HoldTime, _ = time.ParseDuration(seconds + "s")
		case key == "AF supported" && section == "Local capabilities" && value != "":
			s.GracefulRestart = true
		case key == "State" && value == "UP":
			s.IPv4, s.IPv6 = s.IPv4 || section == "Channel ipv4", s.IPv6 || section == "Channel ipv6"
		}
	}
	return s
}

func (b bird) Advertises(p netip.Prefix, sessions []Session) (bool, error) {
	for _, s := range sessions {
		if !s.Carries(p.Addr()) {
			continue
		}
		routes, err := b.run(fmt.Sprintf("show route %s exported '%s'", p, s.Name))
		if e, ok := errors.AsType[birdError](err); err != nil && (!ok || e.code != birdNoRoute) {
			return false, err
		}
		for _, line := range routes {
			// A route is shown as: 192.0.2.80/32 unicast [PROTOCOL SINCE] * (PREFERENCE)
			_, rest, isRoute := strings.Cut(line.text, " [")
			origin, _, _ := strings.Cut(rest, " ")
			if isRoute && !slices.ContainsFunc(sessions, func(o Session) bool { return o.Name == origin }) {
				return true, nil
			}
		}
	}
	return false, nil
}
