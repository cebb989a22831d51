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
	On   bool
	Told string
	// Deaf takes commands and does nothing, and Slow is how long the machine takes to go off (PoweringOff).
	Deaf bool
	Slow time.Duration
	// Host says Off from the command on, as OpenBMC does: only the chassis says when the power is gone.
	Host bool
	// Resets are the values allowed for ResetType; nil: the usual ones. Info has them in a document of their own.
	Resets []string
	Info   bool

	// Machine is what really runs, where that is somewhere else. It takes no other habits.
	Machine Machine

	off time.Time // when it will be off
}

// Machine is switched by a BMC.
type Machine interface {
	On() bool
	PowerOff() error
	PowerOn() error
}

// Options are the BMC's habits.
type Options struct {
	User, Password string
	Systems        []*System
	// Page is how many systems it lists at once; 0: all.
	Page int
	// NoBasic refuses basic authentication, as OpenBMC does where it is switched off; MaxSessions is how many sessions
	// there may be, 4 unless given.
	NoBasic     bool
	MaxSessions int
	// Refuses is how an "off" for a machine that is off is refused: "" not at all, "dell", "hpe", or "busy" and
	// "vague", which may mean anything.
	Refuses     string
	Certificate httpsim.Certificate
	// Listener is its socket; nil: a free port of 127.0.0.1. Record hears of each power command before it is carried
	// out.
	Listener net.Listener
	Record   func(resetType, from string)
}

// BMC is one.
type BMC struct {
	*httpsim.Server
	opt Options

	mu       sync.Mutex
	sessions map[string]string // token by path
	made     int
	commands []string
	refused  int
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

// Refused is how many logins failed.
func (b *BMC) Refused() int { b.mu.Lock(); defer b.mu.Unlock(); return b.refused }

// Change changes machines or habits while nobody is answered.
func (b *BMC) Change(f func(*Options)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.opt)
}

// Running reports whether a machine really runs.
func (b *BMC) Running(i int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.opt.Systems[i].runs()
}

// runs brings the state up to date.
func (s *System) runs() bool {
	if s.Machine != nil {
		return s.Machine.On()
	}
	if !s.off.IsZero() && !time.Now().Before(s.off) {
		s.On, s.off = false, time.Time{}
	}
	return s.On
}

const root = "/redfish/v1"

type object map[string]any

func say(w http.ResponseWriter, status int, o any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(o)
}

// fails answers as DSP0266 has it for errors.
func fails(w http.ResponseWriter, status int, id, message string, args ...string) {
	info := object{"MessageId": id, "Message": message, "MessageArgs": args}
	say(w, status, object{"error": object{"code": "Base.1.12.GeneralError", "message": "See ExtendedInfo.",
		"@Message.ExtendedInfo": []any{info}}})
}

// ServeHTTP is the Redfish service.
func (b *BMC) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	path := strings.TrimSuffix(r.URL.Path, "/")
	if path == root {
		say(w, 200, object{"Id": "RootService", "Name": "Root", "RedfishVersion": "1.6.0",
			"Systems": object{"@odata.id": root + "/Systems"},
			"Links":   object{"Sessions": object{"@odata.id": root + "/SessionService/Sessions"}}})
		return
	}
	if path == root+"/SessionService/Sessions" && r.Method == http.MethodPost {
		b.login(w, r)
		return
	}
	if !b.known(r) {
		b.refused++
		if !b.opt.NoBasic {
			w.Header().Set("WWW-Authenticate", "Basic")
		}
		fails(w, 401, "Base.1.12.NoValidSession", "There is no valid session.")
		return
	}
	if _, is := b.sessions[path]; is && r.Method == http.MethodDelete {
		delete(b.sessions, path)
		w.WriteHeader(204)
		return
	}
	if path == root+"/Systems" {
		b.list(w, r)
		return
	}
	for _, s := range b.opt.Systems {
		if path == root+"/Chassis/"+s.ID {
			say(w, 200, object{"@odata.id": path, "Id": s.ID, "PowerState": map[bool]string{true: "On", false: "Off"}[s.runs()]})
			return
		}
		if rest, is := strings.CutPrefix(path, root+"/Systems/"+s.ID); is && (rest == "" || rest[0] == '/') {
			b.system(w, r, s, rest)
			return
		}
	}
	fails(w, 404, "Base.1.12.ResourceMissingAtURI", "There is nothing.")
}

// list answers with the collection, or a part of it and where the next one is (DSP0266, partial results).
func (b *BMC) list(w http.ResponseWriter, r *http.Request) {
	skip, _ := strconv.Atoi(r.URL.Query().Get("$skip"))
	members, all := []any{}, b.opt.Systems
	answer := object{"Name": "Systems", "Members@odata.count": len(all)}
	for i := skip; i < len(all) && (b.opt.Page == 0 || i < skip+b.opt.Page); i++ {
		members = append(members, object{"@odata.id": root + "/Systems/" + all[i].ID})
	}
	if next := skip + len(members); next < len(all) {
		answer["Members@odata.nextLink"] = fmt.Sprintf("%s/Systems?$skip=%d", root, next)
	}
	answer["Members"] = members
	say(w, 200, answer)
}

func (b *BMC) known(r *http.Request) bool {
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

func (b *BMC) login(w http.ResponseWriter, r *http.Request) {
	var who struct{ UserName, Password string }
	_ = json.NewDecoder(r.Body).Decode(&who)
	switch {
	case who.UserName != b.opt.User || who.Password != b.opt.Password:
		b.refused++
		fails(w, 401, "Base.1.12.NoValidSession", "There is no valid session.")
	case len(b.sessions) >= b.opt.MaxSessions:
		fails(w, 503, "Base.1.12.SessionLimitExceeded", "Too many sessions.")
	default:
		b.made++
		path := fmt.Sprintf("%s/SessionService/Sessions/%d", root, b.made)
		b.sessions[path] = fmt.Sprintf("token-%d", b.made)
		w.Header().Set("Location", path)
		w.Header().Set("X-Auth-Token", b.sessions[path])
		say(w, 201, object{"@odata.id": path, "UserName": who.UserName})
	}
}

func (b *BMC) system(w http.ResponseWriter, r *http.Request, s *System, rest string) {
	self := root + "/Systems/" + s.ID
	resets := s.Resets
	if resets == nil {
		resets = []string{"On", "ForceOff", "GracefulShutdown", "ForceRestart", "PushPowerButton", "PowerCycle"}
	}
	switch {
	case rest == "" && r.Method == http.MethodGet:
		state := "Off"
		if s.runs() {
			state = "On"
		}
		if !s.off.IsZero() {
			state = "PoweringOff"
			if s.Host {
				state = "Off"
			}
		}
		if s.Told != "" {
			state = s.Told
		}
		action := object{"target": self + "/Actions/ComputerSystem.Reset"}
		if s.Info {
			action["@Redfish.ActionInfo"] = self + "/ResetActionInfo"
		} else {
			action["ResetType@Redfish.AllowableValues"] = resets
		}
		answer := object{"@odata.id": self, "Id": s.ID, "Name": s.ID, "Boot": object{}, "SystemType": "Physical",
			"UUID": s.UUID, "PowerState": state, "Actions": object{"#ComputerSystem.Reset": action}}
		if s.Host {
			answer["Links"] = object{"ManagedBy": []any{object{"@odata.id": root + "/Managers/bmc"}},
				"Chassis": []any{object{"@odata.id": root + "/Chassis/" + s.ID}}}
		}
		say(w, 200, answer)
	case rest == "/ResetActionInfo" && r.Method == http.MethodGet:
		say(w, 200, object{"Parameters": []any{object{"Name": "ResetType", "AllowableValues": resets}}})
	case rest == "/Actions/ComputerSystem.Reset" && r.Method == http.MethodPost:
		b.reset(w, r, s, resets)
	default:
		fails(w, 404, "Base.1.12.ResourceMissingAtURI", "There is nothing.")
	}
}

func (b *BMC) reset(w http.ResponseWriter, r *http.Request, s *System, resets []string) {
	var how struct{ ResetType string }
	if err := json.NewDecoder(r.Body).Decode(&how); err != nil {
		fails(w, 400, "Base.1.12.MalformedJSON", "That is no JSON.")
		return
	}
	b.commands = append(b.commands, how.ResetType+" of "+s.ID)
	if b.opt.Record != nil {
		b.opt.Record(how.ResetType, r.RemoteAddr)
	}
	if !strings.Contains(" "+strings.Join(resets, " ")+" ", " "+how.ResetType+" ") {
		fails(w, 400, "Base.1.12.ActionParameterNotSupported", "That reset type is not known.")
		return
	}
	off := how.ResetType == "ForceOff"
	if off && !s.runs() {
		switch b.opt.Refuses {
		case "dell":
			fails(w, 409, "IDRAC.2.8.PSU501", "Server is already powered OFF.")
			return
		case "hpe":
			fails(w, 400, "iLO.2.14.InvalidOperationForSystemState", "", "Power is off")
			return
		case "vague":
			fails(w, 400, "Base.1.12.GeneralError", "A general error has occurred.")
			return
		case "busy":
			fails(w, 409, "Base.1.12.ResourceInUse", "The change could not be made.")
			return
		}
	}
	var err error
	switch {
	case s.Machine != nil && off:
		err = s.Machine.PowerOff()
	case s.Machine != nil && (how.ResetType == "On" || how.ResetType == "ForceOn"):
		err = s.Machine.PowerOn()
	case s.Deaf:
	case off && s.On && s.Slow > 0:
		if s.off.IsZero() {
			s.off = time.Now().Add(s.Slow)
		}
	case off:
		s.On = false
	case how.ResetType == "On" || how.ResetType == "ForceOn":
		s.On, s.off = true, time.Time{}
	}
	if err != nil {
		fails(w, 500, "Base.1.12.InternalError", "The machine did not follow.")
		return
	}
	w.WriteHeader(204)
}
