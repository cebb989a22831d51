package redfish

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
)

const (
	rootPath     = "/redfish/v1"
	systemsPath  = rootPath + "/Systems"
	sessionsPath = rootPath + "/SessionService/Sessions"
	jsonType     = "application/json"
	// maxSystems bounds the search for a machine by its UUID: a request each.
	maxSystems = 32
	// logoutTimeout bounds the logout, which happens after the answer has been given.
	logoutTimeout = time.Second
)

// bmc is a BMC, and for whom it is asked.
type bmc struct {
	o      Options
	params device.Params
	server call.Server
}

// session is one call.
type session struct {
	*bmc
	c            *https.Client
	password     string
	systemPath   string         // of the system
	system       computerSystem // the newest answer
	systemUnused bool           // it has not been used yet
	uuid         string
	hasToken     bool   // a session had to be opened
	sessionPath  string // its path
}

// readPassword reads it at the moment of use.
func readPassword(o Options) (string, error) {
	p, err := call.ReadSecret(o.PasswordFile)
	if err == nil && p == "" {
		err = fmt.Errorf("password file %s is empty", o.PasswordFile)
	}
	return p, err
}

// login finds the machine. It needs no session with most BMCs: see DESIGN.md.
func (b *bmc) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	if b.o.Host == "" {
		return nil, b.server.Errorf(call.FaultProtocol, nil, "cannot be queried: this version of picket cannot parse its address")
	}
	p, err := readPassword(b.o)
	if err != nil {
		return nil, b.server.Errorf(call.FaultPassword, err, "cannot be queried: %v", err)
	}
	counter := &call.Counter{}
	c, err := https.New(&b.server, b.params, counter, b.o.Address, b.o.Trust)
	if err != nil {
		return nil, err
	}
	c.Account = "the user and its password"
	s := &session{bmc: b, c: c, password: p}
	if !register(counter) {
		s.Close()
		return nil, b.server.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(b.o.User+":"+p)))
	if err := s.findSystem(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// getWithLogin asks for a document. If basic authentication is switched off, a session is opened: such a BMC does not offer it
// in its refusal (RFC 9110 section 11.6.1), and has not looked at the password yet.
func (s *session) getWithLogin(ctx context.Context, path string) (https.Response, error) {
	a, err := s.c.Get(ctx, path)
	if err == nil && a.Status == http.StatusUnauthorized && !s.hasToken && !offersBasic(a.Header) {
		if err := s.createSession(ctx); err != nil {
			return a, err
		}
		a, err = s.c.Get(ctx, path)
	}
	return a, err
}

// getBody is the content of a document.
func (s *session) getBody(ctx context.Context, path, what string) ([]byte, error) {
	a, err := s.getWithLogin(ctx, path)
	switch {
	case err != nil:
		return nil, err
	case !a.OK():
		return nil, s.c.StatusError(a, what)
	}
	return a.Body, nil
}

func offersBasic(h http.Header) bool {
	for _, v := range h.Values("WWW-Authenticate") {
		if strings.Contains(strings.ToLower(v), "basic") {
			return true
		}
	}
	return false
}

// createSession opens a session (DSP0266, session login).
func (s *session) createSession(ctx context.Context) error {
	body, err := json.Marshal(map[string]string{"UserName": s.o.User, "Password": s.password})
	if err != nil {
		return err
	}
	s.c.Header.Del("Authorization")
	a, err := s.c.Post(ctx, sessionsPath, jsonType, string(body))
	if err != nil {
		return err
	}
	token := a.Header.Get("X-Auth-Token")
	if !a.OK() || token == "" {
		return s.c.StatusError(a, "a session")
	}
	s.hasToken = true
	// Only a session is ended, whatever the BMC names.
	if at, err := url.Parse(a.Header.Get("Location")); err == nil && strings.Contains(at.Path, "/Sessions/") {
		s.sessionPath = at.Path
	}
	s.c.Header.Set("X-Auth-Token", token)
	return nil
}

// findSystem finds the system: the one that is named, the only one, or the one with the UUID that the node declared.
func (s *session) findSystem(ctx context.Context) error {
	if s.o.System != "" {
		s.systemPath = systemsPath + "/" + url.PathEscape(s.o.System)
		return s.readSystem(ctx)
	}
	list, err := s.listSystems(ctx)
	if err != nil {
		return err
	}
	if len(list) == 1 {
		s.systemPath = list[0]
		return s.readSystem(ctx)
	}
	declared := ""
	if s.params.UUID != nil {
		declared = s.params.UUID()
	}
	var busy error
	for _, s.systemPath = range list[:min(len(list), maxSystems)] {
		err := s.readSystem(ctx)
		switch call.FaultOf(err) {
		case "":
			if fencing.MatchUUID(s.system.UUID, declared) {
				return nil
			}
		case call.FaultProtocol: // a blade that is missing, or a part that is no machine, is nobody's business here
		case call.FaultBusy: // so is one that cannot be asked now, unless it is the one
			busy = err
		default:
			return err
		}
	}
	what := fmt.Sprintf("has %d systems, but none", len(list))
	if len(list) > maxSystems {
		what = fmt.Sprintf("has more than %d systems, but none of those that picket checked", maxSystems)
	} else if busy != nil {
		return busy
	}
	return s.server.Errorf(call.FaultIdentity, nil, "%s has the UUID of %s: select the right one with 'port'", what,
		s.params.Node)
}

// listSystems is the list of the BMC's systems, which may come in pages, up to one more than are asked. A page that is
// refused, or has nothing new, is the end.
func (s *session) listSystems(ctx context.Context) (all []string, err error) {
	for next := systemsPath; next != "" && len(all) <= maxSystems; {
		body, err := s.getBody(ctx, next, "the list of systems")
		if call.FaultOf(err) == call.FaultProtocol && len(all) > 0 {
			break
		} else if err != nil {
			return nil, err
		}
		before := len(all)
		var page []string
		page, next = parseMembers(body)
		for _, p := range page {
			if !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
		if len(all) == before {
			break
		}
	}
	if len(all) == 0 {
		return nil, s.server.Errorf(call.FaultProtocol, nil, "lists no systems: check that it is a Redfish BMC and has finished starting")
	}
	return all, nil
}

// readSystem reads the system.
func (s *session) readSystem(ctx context.Context) error {
	a, err := s.getWithLogin(ctx, s.systemPath)
	switch {
	case err != nil:
		return err
	case a.Status == http.StatusNotFound && s.o.System != "":
		return s.server.Errorf(call.FaultIdentity, nil, "has no system '%s': set 'port' to one of: %s", s.o.System,
			s.formatSystemIDs(ctx))
	case !a.OK():
		return s.c.StatusError(a, "the system resource")
	}
	sys, err := parseSystem(a.Body)
	if err != nil {
		return s.server.Errorf(call.FaultProtocol, nil, "sent a response that is not a Redfish system: check its address")
	}
	s.system, s.systemUnused = sys, true
	return nil
}

// printableIDPattern is an id that can be shown.
var printableIDPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// formatSystemIDs are those of the systems that there are. A server may send back what it was sent: a password is not shown.
func (s *session) formatSystemIDs(ctx context.Context) string {
	list, _ := s.listSystems(ctx)
	var ids []string
	for _, p := range list {
		if id := path.Base(p); printableIDPattern.MatchString(id) && !strings.Contains(id, s.password) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return "the systems under " + systemsPath
	}
	return strings.Join(ids, ", ")
}

// UUID is that of the answer that [session.On] judges first.
func (s *session) UUID(context.Context) (string, error) {
	s.uuid = s.system.UUID
	return s.uuid, nil
}

// On reads the power status.
func (s *session) On(ctx context.Context) (bool, error) {
	if !s.systemUnused {
		if err := s.readSystem(ctx); err != nil {
			return false, err
		}
	}
	s.systemUnused = false
	if s.system.UUID != "" && s.uuid != "" && s.system.UUID != s.uuid {
		return false, s.server.Errorf(call.FaultIdentity, nil, "now reports a different machine than a moment ago, "+
			"so its readings cannot be trusted")
	}
	on, err := s.system.isOn()
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	if s.system.Early && s.system.Chassis == "" {
		return false, s.server.Errorf(call.FaultProtocol, nil, "cannot report when the power is really off: use ipmitool")
	}
	if s.system.Early && !on {
		if on, err = s.chassisHasPower(ctx); err != nil {
			return false, err
		}
	}
	if !s.params.Takeover { // a check: it says today what a fence would find out at night
		s.loadResetTypes(ctx)
		if _, err := s.system.chooseResetType(fencing.OpOff); err != nil {
			return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
		}
	}
	return on, nil
}

// chassisHasPower reports whether the chassis has power.
func (s *session) chassisHasPower(ctx context.Context) (bool, error) {
	body, err := s.getBody(ctx, s.system.Chassis, "the chassis resource")
	if err != nil {
		return false, err
	}
	c, err := parseSystem(body) // it has the same property
	on := false
	if err == nil {
		on, err = c.isOn()
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "does not report whether its chassis has power")
	}
	return on, nil
}

// loadResetTypes reads which types of reset there are, where they stand in a document of their own.
func (s *session) loadResetTypes(ctx context.Context) {
	if len(s.system.Resets) > 0 || s.system.Info == "" {
		return
	}
	if body, err := s.getBody(ctx, s.system.Info, "the supported reset types"); err == nil {
		s.system.Resets = parseResetActionInfo(body)
	}
}

// Switch sends one power command.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOn { // nobody waits for it, and there are two words for it
		s.loadResetTypes(ctx)
	}
	resetType, err := s.system.chooseResetType(op)
	if err == nil && s.system.Reset == "" {
		err = errors.New("does not provide a target for power commands: check its firmware, or use ipmitool")
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	sent, a, err := s.c.SendCommand(ctx, s.system.Reset, jsonType, `{"ResetType":"`+resetType+`"}`)
	switch {
	case err != nil || a.OK():
		return sent, err
	case a.Status >= 400 && a.Status < 500 && isAlreadyInState(op, a.Body):
		return sent, s.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case a.Status == http.StatusConflict, a.Status == http.StatusBadRequest && s.system.State == "Off":
		// It may have meant that. The status is read again, and says what this is worth.
		return sent, s.server.Errorf(call.FaultBusy, nil, "cannot accept the power command now (HTTP %d)", a.Status)
	}
	return sent, s.c.StatusError(a, "power control")
}

// Close logs out where there was a login.
func (s *session) Close() {
	if s.sessionPath != "" {
		ctx, cancel := context.WithTimeout(context.Background(), logoutTimeout)
		defer cancel()
		_, _ = s.c.Delete(ctx, s.sessionPath) // a session that stays ends by itself, after minutes
	}
	s.c.Close()
}
