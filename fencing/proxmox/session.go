package proxmox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
)

const (
	api       = "/api2/json"
	resources = api + "/cluster/resources?type=vm"
	formType  = "application/x-www-form-urlencoded"
	// maxSearch bounds the search for a machine by its UUID: a request each.
	maxSearch = 64
	// quitTimeout is how many seconds QEMU is given to end by itself. Then come SIGTERM and, 10 s later, SIGKILL: with
	// the default of 60 an attempt would be over before them.
	quitTimeout = "timeout=2"
	// pollMin and pollMax bound the pause between two looks at a task.
	pollMin, pollMax = 50 * time.Millisecond, 400 * time.Millisecond
)

// cluster is a cluster of Proxmox VE, and for whom it is asked.
type cluster struct {
	o      Options
	use    device.Params
	server call.Server
}

// session is one call.
type session struct {
	*cluster
	c     *https.Client
	id    string // VMID
	node  string // that runs it now: it may move
	uuid  string
	saved bool // its memory is kept
}

// secret reads the token's secret at the moment of use. What Proxmox shows as a whole, USER@REALM!NAME=SECRET, is
// taken.
func secret(o Options) (string, error) {
	s, err := call.ReadSecret(o.TokenFile)
	if err != nil {
		return "", err
	}
	s = strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(s), "PVEAPIToken="), o.Token+"=")
	if s == "" || strings.ContainsAny(s, " \t=") {
		return "", fmt.Errorf("password file %s does not contain a token secret, which is a single word", o.TokenFile)
	}
	return s, nil
}

// login finds the machine. A token needs no session.
func (p *cluster) login(ctx context.Context, begun func(call.Conn) bool) (call.Session, error) {
	if len(p.o.Servers) == 0 {
		return nil, p.server.Errorf(call.FaultProtocol, nil, "cannot be queried: this version of picket cannot parse its address")
	}
	key, err := secret(p.o)
	if err != nil {
		return nil, p.server.Errorf(call.FaultPassword, err, "cannot be queried: %v", err)
	}
	line := &call.Counter{}
	var all []*https.Client
	for _, a := range p.o.Servers {
		c, err := https.New(&p.server, p.use, line, a, p.o.Trust)
		if err != nil {
			closeAll(all)
			return nil, err
		}
		c.Account = "the token, its secret, and that it has not expired"
		c.Header.Set("Authorization", "PVEAPIToken="+p.o.Token+"="+key)
		all = append(all, c)
	}
	if !begun(line) {
		closeAll(all)
		return nil, p.server.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c, a, err := https.GetFirst(ctx, all, resources)
	if err != nil {
		return nil, err
	}
	s := &session{cluster: p, c: c}
	if err := s.find(ctx, a); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func closeAll(all []*https.Client) {
	for _, c := range all {
		c.Close()
	}
}

// vm is the path of what concerns the machine.
func (s *session) vm(what string) string { return api + "/nodes/" + s.node + "/qemu/" + s.id + what }

// find finds the machine in the list of all: the one that is named, or the one with the UUID that the node declared.
func (s *session) find(ctx context.Context, a https.Response) error {
	if !a.OK() {
		return s.c.StatusError(a, "the list of machines")
	}
	list, err := machines(a.Body)
	if err != nil {
		return s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	declared := ""
	if s.use.UUID != nil {
		declared = s.use.UUID()
	}
	if s.o.VM != "" {
		list = slices.DeleteFunc(list, func(g guest) bool { return string(g.ID) != s.o.VM })
	} else if len(list) > maxSearch {
		return s.server.Errorf(call.FaultIdentity, nil, "lists %d machines: set 'port' to the VMID of %s", len(list),
			s.use.Node)
	}
	for _, g := range list {
		s.id, s.node = string(g.ID), g.Node
		body, err := s.get(ctx, s.vm("/config?current=1"), "the machine's settings")
		if err != nil && s.o.VM == "" && call.FaultOf(err) != call.FaultTimeout {
			continue // another machine may be on a node that is dead, or have just been removed
		} else if err != nil {
			return err
		}
		conf, err := data[settings](body)
		if err != nil {
			return s.server.Errorf(call.FaultProtocol, nil, "%v", err)
		}
		s.uuid, s.saved = conf.uuid(), conf.Memory.isTrue()
		if s.o.VM != "" || fencing.MatchUUID(s.uuid, declared) {
			return nil
		}
	}
	which := "with the UUID of " + string(s.use.Node)
	if s.o.VM != "" {
		which = s.o.VM
	}
	return s.server.Errorf(call.FaultIdentity, nil, "lists no machine %s: check 'port', and that the token has VM.Audit on it", which)
}

// allowed checks, in a check, that the token may switch the machine: otherwise only a fence would find that out.
func (s *session) allowed(ctx context.Context) error {
	path := "/vms/" + s.id
	body, err := s.get(ctx, api+"/access/permissions?path="+url.QueryEscape(path), "the token's permissions")
	if err != nil {
		return err
	}
	rights, err := data[map[string]map[string]flexString](body)
	if _, may := rights[path]["VM.PowerMgmt"]; err == nil && !may {
		return s.server.Errorf(call.FaultPrivilege, nil, "%s", s.denied())
	}
	return nil
}

func (s *session) denied() string {
	return fmt.Sprintf("does not allow this token to power VM %s on or off: give it VM.PowerMgmt on /vms/%s", s.id, s.id)
}

// get is the content of an answer. One about a machine comes from the node that runs it, which may be dead.
func (s *session) get(ctx context.Context, path, what string) ([]byte, error) {
	a, err := s.c.Get(ctx, path)
	far := strings.HasPrefix(path, api+"/nodes/")
	switch {
	case far && (call.FaultOf(err) == call.FaultTimeout || a.Status >= 595): // connections of pveproxy that failed
		return nil, s.server.Errorf(call.FaultTimeout, nil, "gets no answer from its node %s, where VM %s may still be running: "+
			"check that node", s.node, s.id)
	case err != nil:
		return nil, err
	case !a.OK():
		return nil, s.c.StatusError(a, what)
	}
	return a.Body, nil
}

// UUID is the one that QEMU gives the machine.
func (s *session) UUID(context.Context) (string, error) { return s.uuid, nil }

// On reads the status, on another node where the machine has moved.
func (s *session) On(ctx context.Context) (bool, error) {
	now, err := s.status(ctx)
	if err != nil {
		return false, err
	}
	if now.HA.Managed.isTrue() { // its commands wait for the next round, and may hit the machine after its restart
		return false, s.server.Errorf(call.FaultProtocol, nil, "manages VM %s with its own HA, which delays power commands: "+
			"run ha-manager set vm:%s --state ignored", s.id, s.id)
	}
	on, err := now.on(s.saved)
	switch {
	case errors.Is(err, errAsleep):
		return false, s.server.Errorf(call.FaultState, nil, "has hibernated VM %s, which could resume: "+
			"discard its saved memory with: qm set %s --delete vmstate", s.id, s.id)
	case err != nil:
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	case s.use.Takeover:
		return on, nil
	case on && now.Lock != "":
		return false, s.server.Errorf(call.FaultBusy, nil, "could not power off VM %s because it is locked (%s)", s.id,
			lockName(now.Lock))
	}
	return on, s.allowed(ctx)
}

func lockName(s string) string {
	if !isNode.MatchString(s) || len(s) > 20 {
		return "?"
	}
	return s
}

func (s *session) status(ctx context.Context) (status, error) {
	body, err := s.get(ctx, s.vm("/status/current"), "the machine's status")
	if err != nil && s.moved(ctx) {
		body, err = s.get(ctx, s.vm("/status/current"), "the machine's status")
	}
	if err != nil {
		return status{}, err
	}
	now, err := data[status](body)
	if err != nil {
		return now, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	return now, nil
}

// moved looks for the machine again, and reports whether it is on another node than before.
func (s *session) moved(ctx context.Context) bool {
	body, err := s.get(ctx, resources, "")
	if err != nil {
		return false
	}
	list, _ := machines(body)
	i := slices.IndexFunc(list, func(g guest) bool { return string(g.ID) == s.id })
	if i < 0 || list[i].Node == s.node {
		return false
	}
	s.node = list[i].Node
	return true
}

// Switch starts a task, and waits until it has ended or the machine is as wanted.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	path, body := s.vm("/status/stop"), quitTimeout
	if op == fencing.OpOn {
		path, body = s.vm("/status/start"), "timeout=30"
	}
	left, a, err := s.c.SendCommand(ctx, path, formType, body)
	if err != nil {
		return left, err
	}
	if !a.OK() {
		if a.Status == http.StatusForbidden {
			return left, s.server.Errorf(call.FaultPrivilege, nil, "%s", s.denied())
		}
		return left, s.c.StatusError(a, "power control")
	}
	task, err := data[string](a.Body)
	if err != nil || !strings.HasPrefix(task, "UPID:") {
		return left, nil // it has agreed: what became of it the status says
	}
	return left, s.follow(ctx, op, api+"/nodes/"+s.node+"/tasks/"+url.PathEscape(task)+"/status")
}

// follow waits for a task. The machine is off some time before its task has cleaned up.
func (s *session) follow(ctx context.Context, op fencing.Op, task string) error {
	for gap := pollMin; ; gap = min(gap*3/2, pollMax) {
		if now, err := s.status(ctx); err == nil {
			if on, err := now.on(s.saved); err == nil && on == (op == fencing.OpOn) {
				return nil
			}
		}
		body, err := s.get(ctx, task, "the task status")
		if end := readTask(body); err == nil && end.good() {
			return nil
		} else if err == nil && end != "" {
			why, final := end.why()
			fault := call.FaultBusy
			if final {
				fault = call.FaultProtocol
			}
			return s.server.Errorf(fault, nil, "did not change the power state of VM %s: %s", s.id, why)
		}
		if !call.Pause(ctx, gap) {
			return s.server.Errorf(call.FaultTimeout, ctx.Err(), "has not yet changed the power state of VM %s", s.id)
		}
	}
}

// Close has nobody to log out.
func (s *session) Close() { s.c.Close() }
