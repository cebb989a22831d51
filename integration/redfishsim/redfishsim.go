// Package redfishsim is a BMC with a Redfish service, as DSP0266 and the schemas of DSP0268 describe it, over real
// HTTPS on loopback. Its habits are those of BMCs in the field; what goes wrong on the way is httpsim's.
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

// System is one machine of a BMC.
type System struct {
	ID, UUID string
	// On is whether it really runs. Told, where it is set, is what the BMC says of that in place of the truth.
	On            bool
	ReportedState string
	// IgnoresCommands takes commands and does nothing, and Slow is how long the machine takes to go off (PoweringOff).
	IgnoresCommands bool
	PowerOffDelay   time.Duration
	// ReportsOffEarly says Off from the command on, as OpenBMC does: only the chassis says when the power is gone.
	ReportsOffEarly bool
	// ResetTypes are the values allowed for ResetType; nil: the usual ones. Info has them in a document of their own.
	ResetTypes     []string
	UsesActionInfo bool

	// Machine is what really runs, where that is somewhere else. It takes no other habits.
	Machine Machine

	offAt time.Time // when it will be off
}

// Machine is switched by a BMC.
type Machine interface {
	IsOn() bool
	PowerOff() error
	PowerOn() error
}

// Options are the BMC's habits.
type Options struct {
	User, Password string
	Systems        []*System
	// PageSize is how many systems it lists at once; 0: all.
	PageSize int
	// NoBasic refuses basic authentication, as OpenBMC does where it is switched off; MaxSessions is how many sessions
	// there may be, 4 unless given.
	NoBasic     bool
	MaxSessions int
	// AlreadyOffError is how an "off" for a machine that is off is refused: "" not at all, "dell", "hpe", or "busy" and
	// "vague", which may mean anything.
	AlreadyOffError string
	Certificate     httpsim.Certificate
	// Listener is its socket; nil: a free port of 127.0.0.1. Record hears of each power command before it is carried
	// out.
	Listener net.Listener
	Record   func(resetType, from string)
}

// BMC is one.
type BMC struct {
	*httpsim.Server
	opt Options

	mu            sync.Mutex
	sessions      map[string]string // token by path
	lastSessionID int
	commands      []string
	failedLogins  int
}

// New starts one.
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

// Commands are the power commands that arrived with the right to give them, as "ResetType of ID".
func (b *BMC) Commands() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.commands...)
}

// Sessions is how many are open, and Refused how many logins failed.
func (b *BMC) Sessions() int { b.mu.Lock(); defer b.mu.Unlock(); return len(b.sessions) }

// FailedLogins is how many logins failed.
func (b *BMC) FailedLogins() int { b.mu.Lock(); defer b.mu.Unlock(); return b.failedLogins }

// Update changes machines or habits while nobody is answered.
func (b *BMC) Update(f func(*Options)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.opt)
}

// IsRunning reports whether a machine really runs.
func (b *BMC) IsRunning(i int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.opt.Systems[i].isRunning()
}

// isRunning brings the state up to date.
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

// writeError answers as DSP0266 has it for errors.
func writeError(w http.ResponseWriter, status int, id, message string, args ...string) {
	info := object{"MessageId": id, "Message": message, "MessageArgs": args}
	writeJSON(w, status, object{"error": object{"code": "Base.1.12.GeneralError", "message": "See ExtendedInfo.",
		"@Message.ExtendedInfo": []any{info}}})
}

// ServeHTTP is the Redfish service.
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

// serveSystems answers with the collection, or a part of it and where the next one is (DSP0266, partial results).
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
