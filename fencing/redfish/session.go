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
	root     = "/redfish/v1"
	systems  = root + "/Systems"
	sessions = root + "/SessionService/Sessions"
	jsonType = "application/json"
	// maxSystems bounds the search for a machine by its UUID: a request each.
	maxSystems = 32
	// logoutTimeout bounds the logout, which happens after the answer has been given.
	logoutTimeout = time.Second
)

// bmc is a BMC, and for whom it is asked.
type bmc struct {
	o      Options
	use    device.Params
	server call.Server
}

// session is one call.
type session struct {
	*bmc
	c        *https.Client
	password string
	path     string // of the system
	now      system // the newest answer
	fresh    bool   // it has not been used yet
	uuid     string
	opened   bool   // a session had to be opened
	session  string // its path
}

// password reads it at the moment of use.
func password(o Options) (string, error) {
	p, err := call.ReadSecret(o.PasswordFile)
	if err == nil && p == "" {
		err = fmt.Errorf("password file %s is empty", o.PasswordFile)
	}
	return p, err
}

// login finds the machine. It needs no session with most BMCs: see DESIGN.md.
func (b *bmc) login(ctx context.Context, begun func(call.Conn) bool) (call.Session, error) {
	if b.o.Host == "" {
		return nil, b.server.Errorf(call.FaultProtocol, nil, "cannot be queried: this version of picket cannot parse its address")
	}
	p, err := password(b.o)
	if err != nil {
		return nil, b.server.Errorf(call.FaultPassword, err, "cannot be queried: %v", err)
	}
	line := &call.Counter{}
	c, err := https.New(&b.server, b.use, line, b.o.Address, b.o.Trust)
	if err != nil {
		return nil, err
	}
	c.Account = "the user and its password"
	s := &session{bmc: b, c: c, password: p}
	if !begun(line) {
		s.Close()
		return nil, b.server.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(b.o.User+":"+p)))
	if err := s.find(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// ask asks for a document. If basic authentication is switched off, a session is opened: such a BMC does not offer it
// in its refusal (RFC 9110 section 11.6.1), and has not looked at the password yet.
func (s *session) ask(ctx context.Context, path string) (https.Response, error) {
	a, err := s.c.Get(ctx, path)
	if err == nil && a.Status == http.StatusUnauthorized && !s.opened && !offersBasic(a.Header) {
		if err := s.open(ctx); err != nil {
			return a, err
		}
		a, err = s.c.Get(ctx, path)
	}
	return a, err
}

// get is the content of a document.
func (s *session) get(ctx context.Context, path, what string) ([]byte, error) {
	a, err := s.ask(ctx, path)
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

// open opens a session (DSP0266, session login).
func (s *session) open(ctx context.Context) error {
	body, err := json.Marshal(map[string]string{"UserName": s.o.User, "Password": s.password})
	if err != nil {
		return err
	}
	s.c.Header.Del("Authorization")
	a, err := s.c.Post(ctx, sessions, jsonType, string(body))
	if err != nil {
		return err
	}
	token := a.Header.Get("X-Auth-Token")
	if !a.OK() || token == "" {
		return s.c.StatusError(a, "a session")
	}
	s.opened = true
	// Only a session is ended, whatever the BMC names.
	if at, err := url.Parse(a.Header.Get("Location")); err == nil && strings.Contains(at.Path, "/Sessions/") {
		s.session = at.Path
	}
	s.c.Header.Set("X-Auth-Token", token)
	return nil
}

// find finds the system: the one that is named, the only one, or the one with the UUID that the node declared.
func (s *session) find(ctx context.Context) error {
	if s.o.System != "" {
		s.path = systems + "/" + url.PathEscape(s.o.System)
		return s.read(ctx)
	}
	list, err := s.list(ctx)
	if err != nil {
		return err
	}
	if len(list) == 1 {
		s.path = list[0]
		return s.read(ctx)
	}
	declared := ""
	if s.use.UUID != nil {
		declared = s.use.UUID()
	}
	var busy error
	for _, s.path = range list[:min(len(list), maxSystems)] {
		err := s.read(ctx)
		switch call.FaultOf(err) {
		case "":
			if fencing.MatchUUID(s.now.UUID, declared) {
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
		s.use.Node)
}

// list is the list of the BMC's systems, which may come in pages, up to one more than are asked. A page that is
// refused, or has nothing new, is the end.
func (s *session) list(ctx context.Context) (all []string, err error) {
	for next := systems; next != "" && len(all) <= maxSystems; {
		body, err := s.get(ctx, next, "the list of systems")
		if call.FaultOf(err) == call.FaultProtocol && len(all) > 0 {
			break
		} else if err != nil {
			return nil, err
		}
		known := len(all)
		var some []string
		some, next = readMembers(body)
		for _, p := range some {
			if !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
		if len(all) == known {
			break
		}
	}
	if len(all) == 0 {
		return nil, s.server.Errorf(call.FaultProtocol, nil, "lists no systems: check that it is a Redfish BMC and has finished starting")
	}
	return all, nil
}

// read reads the system.
func (s *session) read(ctx context.Context) error {
	a, err := s.ask(ctx, s.path)
	switch {
	case err != nil:
		return err
	case a.Status == http.StatusNotFound && s.o.System != "":
		return s.server.Errorf(call.FaultIdentity, nil, "has no system '%s': set 'port' to one of: %s", s.o.System,
			s.ids(ctx))
	case !a.OK():
		return s.c.StatusError(a, "the system resource")
	}
	now, err := readSystem(a.Body)
	if err != nil {
		return s.server.Errorf(call.FaultProtocol, nil, "sent a response that is not a Redfish system: check its address")
	}
	s.now, s.fresh = now, true
	return nil
}

// plain is an id that can be shown.
var plain = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// ids are those of the systems that there are. A server may send back what it was sent: a password is not shown.
func (s *session) ids(ctx context.Context) string {
	list, _ := s.list(ctx)
	var ids []string
	for _, p := range list {
		if id := path.Base(p); plain.MatchString(id) && !strings.Contains(id, s.password) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return "the systems under " + systems
	}
	return strings.Join(ids, ", ")
}

// UUID is that of the answer that [session.On] judges first.
func (s *session) UUID(context.Context) (string, error) {
	s.uuid = s.now.UUID
	return s.uuid, nil
}

// On reads the power status.
func (s *session) On(ctx context.Context) (bool, error) {
	if !s.fresh {
		if err := s.read(ctx); err != nil {
			return false, err
		}
	}
	s.fresh = false
	if s.now.UUID != "" && s.uuid != "" && s.now.UUID != s.uuid {
		return false, s.server.Errorf(call.FaultIdentity, nil, "now reports a different machine than a moment ago, "+
			"so its readings cannot be trusted")
	}
	on, err := s.now.on()
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	if s.now.Early && s.now.Chassis == "" {
		return false, s.server.Errorf(call.FaultProtocol, nil, "cannot report when the power is really off: use ipmitool")
	}
	if s.now.Early && !on {
		if on, err = s.powered(ctx); err != nil {
			return false, err
		}
	}
	if !s.use.Takeover { // a check: it says today what a fence would find out at night
		s.resets(ctx)
		if _, err := s.now.resetType(fencing.OpOff); err != nil {
			return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
		}
	}
	return on, nil
}

// powered reports whether the chassis has power.
func (s *session) powered(ctx context.Context) (bool, error) {
	body, err := s.get(ctx, s.now.Chassis, "the chassis resource")
	if err != nil {
		return false, err
	}
	c, err := readSystem(body) // it has the same property
	on := false
	if err == nil {
		on, err = c.on()
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "does not report whether its chassis has power")
	}
	return on, nil
}

// resets reads which types of reset there are, where they stand in a document of their own.
func (s *session) resets(ctx context.Context) {
	if len(s.now.Resets) > 0 || s.now.Info == "" {
		return
	}
	if body, err := s.get(ctx, s.now.Info, "the supported reset types"); err == nil {
		s.now.Resets = readInfo(body)
	}
}

// Switch sends one power command.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOn { // nobody waits for it, and there are two words for it
		s.resets(ctx)
	}
	how, err := s.now.resetType(op)
	if err == nil && s.now.Reset == "" {
		err = errors.New("does not provide a target for power commands: check its firmware, or use ipmitool")
	}
	if err != nil {
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	left, a, err := s.c.SendCommand(ctx, s.now.Reset, jsonType, `{"ResetType":"`+how+`"}`)
	switch {
	case err != nil || a.OK():
		return left, err
	case a.Status >= 400 && a.Status < 500 && already(op, a.Body):
		return left, s.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case a.Status == http.StatusConflict, a.Status == http.StatusBadRequest && s.now.State == "Off":
		// It may have meant that. The status is read again, and says what this is worth.
		return left, s.server.Errorf(call.FaultBusy, nil, "cannot accept the power command now (HTTP %d)", a.Status)
	}
	return left, s.c.StatusError(a, "power control")
}

// Close logs out where there was a login.
func (s *session) Close() {
	if s.session != "" {
		ctx, cancel := context.WithTimeout(context.Background(), logoutTimeout)
		defer cancel()
		_, _ = s.c.Delete(ctx, s.session) // a session that stays ends by itself, after minutes
	}
	s.c.Close()
}
