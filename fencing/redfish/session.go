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
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/secretfile"
)

const (
	rootPath     = "/redfish/v1"
	systemsPath  = rootPath + "/Systems"
	sessionsPath = rootPath + "/SessionService/Sessions"
	jsonType     = "application/json"
	// maxSystems is the maximum number of systems to search for a UUID. Each system costs one request.
	maxSystems = 32
	// logoutTimeout is the time limit for the logout, which happens after the call has returned.
	logoutTimeout = time.Second
)

// bmc holds the configuration of a BMC and the parameters of the caller.
type bmc struct {
	o      Options
	params device.Params
	server call.Server
}

// session holds the state of one call. It implements [call.Session].
type session struct {
	*bmc
	c            *https.Client
	password     string
	systemPath   string
	system       computerSystem // the most recently read system
	systemUnused bool           // On has not yet consumed system
	uuid         string
	hasToken     bool   // a Redfish session had to be created
	sessionPath  string // path of that session, for the logout
}

// readPassword reads the password from its file. It is called on every use.
func readPassword(o Options) (string, error) {
	p, err := secretfile.ReadLine(o.PasswordFile)
	if err == nil && p == "" {
		err = fmt.Errorf("password file %s is empty", o.PasswordFile)
	}
	return p, err
}

// login finds the machine's system. With most BMCs, it uses basic authentication and creates no Redfish
// session; see DESIGN.md.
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

// getWithLogin sends a GET request. If the BMC has basic authentication disabled, getWithLogin creates a
// session and retries. Such a BMC does not offer the Basic scheme in its 401 response (RFC 9110 section
// 11.6.1), and has not checked the password yet.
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

// getBody returns the body of a successful response. what describes the resource for error messages.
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

// createSession creates a Redfish session (DSP0266, session login) and uses its token for all later requests.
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
	// Close sends DELETE to this path, so accept only the path of a session.
	if at, err := url.Parse(a.Header.Get("Location")); err == nil && strings.Contains(at.Path, "/Sessions/") {
		s.sessionPath = at.Path
	}
	s.c.Header.Set("X-Auth-Token", token)
	return nil
}

// findSystem selects and reads the configured system, or else the only system, or else the one with the UUID
// that the node declared.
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
		case call.FaultProtocol: // skip an absent blade or a member that is not a machine
		case call.FaultBusy: // skip a busy system too, but report it if no other system matches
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

// listSystems returns the paths of the BMC's systems. It follows pagination until it has more than maxSystems
// paths. A later page that the BMC refuses, or a page without new entries, ends the list.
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

// readSystem fetches the system at s.systemPath and stores it in s.system.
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

// printableIDPattern matches system IDs that are safe to show in a message.
var printableIDPattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// formatSystemIDs returns the IDs of the BMC's systems for an error message. It omits IDs that contain the
// password, because a server can echo what it receives.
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

// UUID returns the UUID from the same response that the first call to [session.On] evaluates.
func (s *session) UUID(context.Context) (string, error) {
	s.uuid = s.system.UUID
	return s.uuid, nil
}

// On reads the power status. It returns an error if the system's UUID has changed during the session.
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
	if !s.params.Takeover { // a routine check should find problems before a fence does
		s.loadResetTypes(ctx)
		if _, err := s.system.chooseResetType(fencing.OpOff); err != nil {
			return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
		}
	}
	return on, nil
}

// chassisHasPower reports whether the system's chassis has power.
func (s *session) chassisHasPower(ctx context.Context) (bool, error) {
	body, err := s.getBody(ctx, s.system.Chassis, "the chassis resource")
	if err != nil {
		return false, err
	}
	c, err := parseSystem(body) // a chassis has the same PowerState property
	on := false
	if err == nil {
		on, err = c.isOn()
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "does not report whether its chassis has power")
	}
	return on, nil
}

// loadResetTypes fetches the supported reset types if the system lists them in a separate ActionInfo resource.
// It ignores errors.
func (s *session) loadResetTypes(ctx context.Context) {
	if len(s.system.Resets) > 0 || s.system.Info == "" {
		return
	}
	if body, err := s.getBody(ctx, s.system.Info, "the supported reset types"); err == nil {
		s.system.Resets = parseResetActionInfo(body)
	}
}

// Switch sends one power command to the system's reset action.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOn { // powering on is not urgent, and BMCs use two reset types for it
		s.loadResetTypes(ctx)
	}
	resetType, err := s.system.chooseResetType(op)
	if err == nil && s.system.Reset == "" {
		err = errors.New("does not provide a target for power commands: check its firmware, or use ipmitool")
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	sent, a, err := s.c.SendPowerCommand(ctx, s.system.Reset, jsonType, `{"ResetType":"`+resetType+`"}`)
	switch {
	case err != nil || a.OK():
		return sent, err
	case a.Status >= 400 && a.Status < 500 && isAlreadyInState(op, a.Body):
		return sent, s.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case a.Status == http.StatusConflict, a.Status == http.StatusBadRequest && s.system.State == "Off":
		// This may mean that the machine is already in that state, but it is not certain. The caller reads the
		// status again to find out.
		return sent, s.server.Errorf(call.FaultBusy, nil, "cannot accept the power command now (HTTP %d)", a.Status)
	}
	return sent, s.c.StatusError(a, "power control")
}

// Close deletes the Redfish session, if one was created, and closes the connections.
func (s *session) Close() {
	if s.sessionPath != "" {
		ctx, cancel := context.WithTimeout(context.Background(), logoutTimeout)
		defer cancel()
		_, _ = s.c.Delete(ctx, s.sessionPath) // a leftover session expires after some minutes
	}
	s.c.Close()
}
