// Package redfishsim simulates the Redfish service of a BMC over HTTPS, following DSP0266 and the schemas of
// DSP0268. Its options reproduce the quirks of real BMCs. Package httpsim provides the transport faults.
package redfishsim

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/httpsim"
)

// System is a machine that a BMC manages.
type System struct {
	ID, UUID string
	// On is the real power state.
	On bool
	// ReportedState, if not empty, is the PowerState that the BMC reports instead of the real one.
	ReportedState string
	// IgnoresCommands makes the BMC accept power commands without executing them.
	IgnoresCommands bool
	// PowerOffDelay is how long the machine stays in the state PoweringOff.
	PowerOffDelay time.Duration
	// ReportsOffEarly makes the system report Off as soon as the command is accepted, as OpenBMC does. Only the
	// chassis resource then shows when the power is really off.
	ReportsOffEarly bool
	// ResetTypes lists the allowed values of ResetType. Nil selects the usual ones.
	ResetTypes []string
	// UsesActionInfo publishes the allowed values in a separate ActionInfo resource.
	UsesActionInfo bool

	// Machine, if not nil, is an external machine that the BMC switches. On, IgnoresCommands and PowerOffDelay
	// then have no effect.
	Machine Machine

	offAt time.Time // when the power-off in progress completes
}

// Machine is an external machine that a BMC switches on and off.
type Machine interface {
	IsOn() bool
	PowerOff() error
	PowerOn() error
}

// Options configures a BMC and its quirks.
type Options struct {
	User, Password string
	Systems        []*System
	// PageSize is the number of systems in one page of the collection. Zero disables paging.
	PageSize int
	// NoBasic rejects basic authentication, as OpenBMC does if it is disabled.
	NoBasic bool
	// MaxSessions limits the number of open sessions. The default is 4.
	MaxSessions int
	// AlreadyOffError selects the error for a power-off command when the machine is already off. With "" the
	// command succeeds. "dell" and "hpe" select those vendors' errors, and "busy" and "vague" select errors
	// that reveal nothing about the power state.
	AlreadyOffError string
	Certificate     httpsim.Certificate
	// Listener is the socket to serve on. The default is a free port of 127.0.0.1.
	Listener net.Listener
	// Record, if not nil, is called with each power command before it is executed.
	Record func(resetType, from string)
}

// BMC is a running Redfish service.
type BMC struct {
	*httpsim.Server
	opt Options

	mu            sync.Mutex
	sessions      map[string]string // tokens by session path
	lastSessionID int
	commands      []string
	failedLogins  int
}

// New starts a BMC.
func New(o Options) (*BMC, error) {
	if o.MaxSessions == 0 {
		o.MaxSessions = 4
	}
	b := &BMC{opt: o, sessions: map[string]string{}}
	var err error
	if o.Listener != nil {
		b.Server, err = httpsim.NewWithListener(o.Listener, b, o.Certificate)
	} else {
		b.Server, err = httpsim.New(b, o.Certificate)
	}
	return b, err
}

// Commands returns the authenticated power commands received so far, in the form "ForceOff of ID".
func (b *BMC) Commands() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.commands...)
}

// Sessions returns the number of open sessions.
func (b *BMC) Sessions() int { b.mu.Lock(); defer b.mu.Unlock(); return len(b.sessions) }

// FailedLogins returns the number of requests that failed authentication.
func (b *BMC) FailedLogins() int { b.mu.Lock(); defer b.mu.Unlock(); return b.failedLogins }

// Update calls f while no request is being served, so that f can safely modify the options and the systems.
func (b *BMC) Update(f func(*Options)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.opt)
}

// IsRunning reports whether the system at index i is really running.
func (b *BMC) IsRunning(i int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.opt.Systems[i].isRunning()
}

// isRunning completes a delayed power-off that is due and reports whether the machine is running.
func (s *System) isRunning() bool {
	if s.Machine != nil {
		return s.Machine.IsOn()
	}
	if !s.offAt.IsZero() && !time.Now().Before(s.offAt) {
		s.On, s.offAt = false, time.Time{}
	}
	return s.On
}

const serviceRoot = "/redfish/v1"

type object map[string]any

func writeJSON(w http.ResponseWriter, status int, o any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(o)
}

// writeError sends an error response in the format of DSP0266.
func writeError(w http.ResponseWriter, status int, id, message string, args ...string) {
	info := object{"MessageId": id, "Message": message, "MessageArgs": args}
	writeJSON(w, status, object{"error": object{"code": "Base.1.12.GeneralError", "message": "See ExtendedInfo.",
		"@Message.ExtendedInfo": []any{info}}})
}

// ServeHTTP implements the Redfish service.
func (b *BMC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	path := strings.TrimSuffix(r.URL.Path, "/")
	if path == serviceRoot {
		writeJSON(w, 200, object{"Id": "RootService", "Name": "Root", "RedfishVersion": "1.6.0",
			"Systems": object{"@odata.id": serviceRoot + "/Systems"},
			"Links":   object{"Sessions": object{"@odata.id": serviceRoot + "/SessionService/Sessions"}}})
		return
	}
	if path == serviceRoot+"/SessionService/Sessions" && r.Method == http.MethodPost {
		b.serveLogin(w, r)
		return
	}
	if !b.isAuthenticated(r) {
		b.failedLogins++
		if !b.opt.NoBasic {
			w.Header().Set("WWW-Authenticate", "Basic")
		}
		writeError(w, 401, "Base.1.12.NoValidSession", "There is no valid session.")
		return
	}
	if _, ok := b.sessions[path]; ok && r.Method == http.MethodDelete {
		delete(b.sessions, path)
		w.WriteHeader(204)
		return
	}
	if path == serviceRoot+"/Systems" {
		b.serveSystems(w, r)
		return
	}
	for _, s := range b.opt.Systems {
		if path == serviceRoot+"/Chassis/"+s.ID {
			writeJSON(w, 200, object{"@odata.id": path, "Id": s.ID, "PowerState": map[bool]string{true: "On", false: "Off"}[s.isRunning()]})
			return
		}
		if rest, ok := strings.CutPrefix(path, serviceRoot+"/Systems/"+s.ID); ok && (rest == "" || rest[0] == '/') {
			b.serveSystem(w, r, s, rest)
			return
		}
	}
	writeError(w, 404, "Base.1.12.ResourceMissingAtURI", "There is nothing.")
}

// serveSystems returns the collection of systems, or one page of it with a link to the next (DSP0266, partial
// results).
func (b *BMC) serveSystems(w http.ResponseWriter, r *http.Request) {
	skip, _ := strconv.Atoi(r.URL.Query().Get("$skip"))
	members, all := []any{}, b.opt.Systems
	response := object{"Name": "Systems", "Members@odata.count": len(all)}
	for i := skip; i < len(all) && (b.opt.PageSize == 0 || i < skip+b.opt.PageSize); i++ {
		members = append(members, object{"@odata.id": serviceRoot + "/Systems/" + all[i].ID})
	}
	if next := skip + len(members); next < len(all) {
		response["Members@odata.nextLink"] = fmt.Sprintf("%s/Systems?$skip=%d", serviceRoot, next)
	}
	response["Members"] = members
	writeJSON(w, 200, response)
}

func (b *BMC) isAuthenticated(r *http.Request) bool {
	if t := r.Header.Get("X-Auth-Token"); t != "" {
		for _, have := range b.sessions {
			if t == have {
				return true
			}
		}
		return false
	}
	user, password, ok := r.BasicAuth()
	return ok && !b.opt.NoBasic && user == b.opt.User && password == b.opt.Password
}

func (b *BMC) serveLogin(w http.ResponseWriter, r *http.Request) {
	var credentials struct{ UserName, Password string }
	_ = json.NewDecoder(r.Body).Decode(&credentials)
	switch {
	case credentials.UserName != b.opt.User || credentials.Password != b.opt.Password:
		b.failedLogins++
		writeError(w, 401, "Base.1.12.NoValidSession", "There is no valid session.")
	case len(b.sessions) >= b.opt.MaxSessions:
		writeError(w, 503, "Base.1.12.SessionLimitExceeded", "Too many sessions.")
	default:
		b.lastSessionID++
		path := fmt.Sprintf("%s/SessionService/Sessions/%d", serviceRoot, b.lastSessionID)
		b.sessions[path] = fmt.Sprintf("token-%d", b.lastSessionID)
		w.Header().Set("Location", path)
		w.Header().Set("X-Auth-Token", b.sessions[path])
		writeJSON(w, 201, object{"@odata.id": path, "UserName": credentials.UserName})
	}
}

func (b *BMC) serveSystem(w http.ResponseWriter, r *http.Request, s *System, rest string) {
	self := serviceRoot + "/Systems/" + s.ID
	resets := s.ResetTypes
	if resets == nil {
		resets = []string{"On", "ForceOff", "GracefulShutdown", "ForceRestart", "PushPowerButton", "PowerCycle"}
	}
	switch {
	case rest == "" && r.Method == http.MethodGet:
		state := "Off"
		if s.isRunning() {
			state = "On"
		}
		if !s.offAt.IsZero() {
			state = "PoweringOff"
			if s.ReportsOffEarly {
				state = "Off"
			}
		}
		if s.ReportedState != "" {
			state = s.ReportedState
		}
		action := object{"target": self + "/Actions/ComputerSystem.Reset"}
		if s.UsesActionInfo {
			action["@Redfish.ActionInfo"] = self + "/ResetActionInfo"
		} else {
			action["ResetType@Redfish.AllowableValues"] = resets
		}
		response := object{"@odata.id": self, "Id": s.ID, "Name": s.ID, "Boot": object{}, "SystemType": "Physical",
			"UUID": s.UUID, "PowerState": state, "Actions": object{"#ComputerSystem.Reset": action}}
		if s.ReportsOffEarly {
			response["Links"] = object{"ManagedBy": []any{object{"@odata.id": serviceRoot + "/Managers/bmc"}},
				"Chassis": []any{object{"@odata.id": serviceRoot + "/Chassis/" + s.ID}}}
		}
		writeJSON(w, 200, response)
	case rest == "/ResetActionInfo" && r.Method == http.MethodGet:
		writeJSON(w, 200, object{"Parameters": []any{object{"Name": "ResetType", "AllowableValues": resets}}})
	case rest == "/Actions/ComputerSystem.Reset" && r.Method == http.MethodPost:
		b.serveReset(w, r, s, resets)
	default:
		writeError(w, 404, "Base.1.12.ResourceMissingAtURI", "There is nothing.")
	}
}

func (b *BMC) serveReset(w http.ResponseWriter, r *http.Request, s *System, resets []string) {
	var body struct{ ResetType string }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		writeError(w, 400, "Base.1.12.MalformedJSON", "That is no JSON.")
		return
	}
	b.commands = append(b.commands, body.ResetType+" of "+s.ID)
	if b.opt.Record != nil {
		b.opt.Record(body.ResetType, r.RemoteAddr)
	}
	if !strings.Contains(" "+strings.Join(resets, " ")+" ", " "+body.ResetType+" ") {
		writeError(w, 400, "Base.1.12.ActionParameterNotSupported", "That reset type is not known.")
		return
	}
	off := body.ResetType == "ForceOff"
	if off && !s.isRunning() {
		switch b.opt.AlreadyOffError {
		case "dell":
			writeError(w, 409, "IDRAC.2.8.PSU501", "Server is already powered OFF.")
			return
		case "hpe":
			writeError(w, 400, "iLO.2.14.InvalidOperationForSystemState", "", "Power is off")
			return
		case "vague":
			writeError(w, 400, "Base.1.12.GeneralError", "A general error has occurred.")
			return
		case "busy":
			writeError(w, 409, "Base.1.12.ResourceInUse", "The change could not be made.")
			return
		}
	}
	var err error
	switch {
	case s.Machine != nil && off:
		err = s.Machine.PowerOff()
	case s.Machine != nil && (body.ResetType == "On" || body.ResetType == "ForceOn"):
		err = s.Machine.PowerOn()
	case s.IgnoresCommands:
	case off && s.On && s.PowerOffDelay > 0:
		if s.offAt.IsZero() {
			s.offAt = time.Now().Add(s.PowerOffDelay)
		}
	case off:
		s.On = false
	case body.ResetType == "On" || body.ResetType == "ForceOn":
		s.On, s.offAt = true, time.Time{}
	}
	if err != nil {
		writeError(w, 500, "Base.1.12.InternalError", "The machine did not follow.")
		return
	}
	w.WriteHeader(204)
}
