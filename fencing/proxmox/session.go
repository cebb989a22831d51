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
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/secretfile"
)

const (
	apiPath    = "/api2/json"
	vmListPath = apiPath + "/cluster/resources?type=vm"
	formType   = "application/x-www-form-urlencoded"
	// maxSearchedVMs is the maximum number of machines to search for a UUID. Each machine costs one request.
	maxSearchedVMs = 64
	// stopTimeoutParam sets how many seconds QEMU has to exit. Proxmox then sends SIGTERM, and SIGKILL 10 s
	// later. With the default of 60, the attempt would time out before either signal. It does not shorten the wait for a hung QEMU.
	stopTimeoutParam = "timeout=2"
	// pollMin and pollMax bound the pause between two polls of a task.
	pollMin, pollMax = 50 * time.Millisecond, 400 * time.Millisecond
)

// cluster holds the configuration of a Proxmox VE cluster and the parameters of the caller.
type cluster struct {
	o      Options
	params device.Params
	server call.Server
}

// session holds the state of one call. It implements [call.Session].
type session struct {
	*cluster
	c             *https.Client
	vmid          string
	node          string // the Proxmox node that currently hosts the machine
	uuid          string
	hasSavedState bool // the machine's memory is saved in a file
}

// readTokenSecret reads the token's secret from its file. It is called on every use. It also accepts the
// complete form that Proxmox displays, USER@REALM!NAME=SECRET.
func readTokenSecret(o Options) (string, error) {
	s, err := secretfile.ReadLine(o.TokenFile)
	if err != nil {
		return "", err
	}
	s = strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(s), "PVEAPIToken="), o.Token+"=")
	if s == "" || strings.ContainsAny(s, " \t=") {
		return "", fmt.Errorf("password file %s does not contain a token secret, which is a single word", o.TokenFile)
	}
	return s, nil
}

// login selects a server that answers and finds the machine. An API token requires no session on the server.
func (p *cluster) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	if len(p.o.Servers) == 0 {
		return nil, p.server.Errorf(call.FaultProtocol, nil, "cannot be queried: this version of picket cannot parse its address")
	}
	key, err := readTokenSecret(p.o)
	if err != nil {
		return nil, p.server.Errorf(call.FaultPassword, err, "cannot be queried: %v", err)
	}
	counter := &call.Counter{}
	var clients []*https.Client
	for _, a := range p.o.Servers {
		c, err := https.New(&p.server, p.params, counter, a, p.o.Trust)
		if err != nil {
			closeAll(clients)
			return nil, err
		}
		c.Account = "the token, its secret, and that it has not expired"
		c.Header.Set("Authorization", "PVEAPIToken="+p.o.Token+"="+key)
		clients = append(clients, c)
	}
	if !register(counter) {
		closeAll(clients)
		return nil, p.server.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c, a, err := https.GetFromFirstResponder(ctx, clients, vmListPath)
	if err != nil {
		return nil, err
	}
	s := &session{cluster: p, c: c}
	if err := s.findVM(ctx, a); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func closeAll(clients []*https.Client) {
	for _, c := range clients {
		c.Close()
	}
}

// vmPath returns the API path of the machine with suffix appended.
func (s *session) vmPath(suffix string) string {
	return apiPath + "/nodes/" + s.node + "/qemu/" + s.vmid + suffix
}

// findVM finds the machine in the response a, which lists all machines. It selects the machine with the
// configured VMID or, if there is none, the one with the UUID that the node declared.
func (s *session) findVM(ctx context.Context, a https.Response) error {
	if !a.OK() {
		return s.c.StatusError(a, "the list of machines")
	}
	list, err := parseVMList(a.Body)
	if err != nil {
		return s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	declared := ""
	if s.params.UUID != nil {
		declared = s.params.UUID()
	}
	if s.o.VM != "" {
		list = slices.DeleteFunc(list, func(g vmEntry) bool { return string(g.ID) != s.o.VM })
	} else if len(list) > maxSearchedVMs {
		return s.server.Errorf(call.FaultIdentity, nil, "lists %d machines: set 'port' to the VMID of %s", len(list),
			s.params.Node)
	}
	for _, g := range list {
		s.vmid, s.node = string(g.ID), g.Node
		body, err := s.get(ctx, s.vmPath("/config?current=1"), "the machine's settings")
		if err != nil && s.o.VM == "" && call.FaultOf(err) != call.FaultTimeout {
			continue // another machine may be on a failed node or may just have been removed
		} else if err != nil {
			return err
		}
		conf, err := decodeData[vmConfig](body)
		if err != nil {
			return s.server.Errorf(call.FaultProtocol, nil, "%v", err)
		}
		s.uuid, s.hasSavedState = conf.uuid(), conf.Memory.isTrue()
		if s.o.VM != "" || fencing.MatchUUID(s.uuid, declared) {
			return nil
		}
	}
	which := "with the UUID of " + string(s.params.Node)
	if s.o.VM != "" {
		which = s.o.VM
	}
	return s.server.Errorf(call.FaultIdentity, nil, "lists no machine %s: check 'port', and that the token has VM.Audit on it", which)
}

// checkPowerPermission returns an error if the token may not control the machine's power. Checks call it so
// that the problem is found before a fence fails.
func (s *session) checkPowerPermission(ctx context.Context) error {
	path := "/vms/" + s.vmid
	body, err := s.get(ctx, apiPath+"/access/permissions?path="+url.QueryEscape(path), "the token's permissions")
	if err != nil {
		return err
	}
	rights, err := decodeData[map[string]map[string]flexString](body)
	if _, granted := rights[path]["VM.PowerMgmt"]; err == nil && !granted {
		return s.server.Errorf(call.FaultPrivilege, nil, "%s", s.permissionDeniedText())
	}
	return nil
}

func (s *session) permissionDeniedText() string {
	return fmt.Sprintf("does not allow this token to power VM %s on or off: give it VM.PowerMgmt on /vms/%s", s.vmid, s.vmid)
}

// get returns the body of a successful response. A request about a machine is forwarded to the Proxmox node
// that hosts it, and that node may be down.
func (s *session) get(ctx context.Context, path, what string) ([]byte, error) {
	a, err := s.c.Get(ctx, path)
	proxied := strings.HasPrefix(path, apiPath+"/nodes/")
	switch {
	case proxied && (call.FaultOf(err) == call.FaultTimeout || a.Status >= 595):
		// pveproxy uses these codes for failed connections
		return nil, s.server.Errorf(call.FaultTimeout, nil, "gets no answer from its node %s, where VM %s may still be running: "+
			"check that node", s.node, s.vmid)
	case err != nil:
		return nil, err
	case !a.OK():
		return nil, s.c.StatusError(a, what)
	}
	return a.Body, nil
}

// UUID returns the UUID that QEMU presents to the guest, or "" if none is set.
func (s *session) UUID(context.Context) (string, error) { return s.uuid, nil }

// On reads the power status, from another Proxmox node if the machine has migrated. Outside a failover, it also
// checks that the machine could be powered off.
func (s *session) On(ctx context.Context) (bool, error) {
	status, err := s.readStatus(ctx)
	if err != nil {
		return false, err
	}
	// Proxmox HA queues commands for its next round, so a stop could arrive after the machine has been
	// restarted.
	if status.HA.Managed.isTrue() {
		return false, s.server.Errorf(call.FaultProtocol, nil, "manages VM %s with its own HA, which delays power commands: "+
			"run ha-manager set vm:%s --state ignored", s.vmid, s.vmid)
	}
	on, err := status.isOn(s.hasSavedState)
	switch {
	case errors.Is(err, errHibernated):
		return false, s.server.Errorf(call.FaultState, nil, "has hibernated VM %s, which could resume: "+
			"discard its saved memory with: qm set %s --delete vmstate", s.vmid, s.vmid)
	case err != nil:
		return false, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	case s.params.Takeover:
		return on, nil
	case on && status.Lock != "":
		return false, s.server.Errorf(call.FaultBusy, nil, "could not power off VM %s because it is locked (%s)", s.vmid,
			printableLockName(status.Lock))
	}
	return on, s.checkPowerPermission(ctx)
}

func printableLockName(s string) string {
	if !nodeNamePattern.MatchString(s) || len(s) > 20 {
		return "?"
	}
	return s
}

func (s *session) readStatus(ctx context.Context) (vmStatus, error) {
	body, err := s.get(ctx, s.vmPath("/status/current"), "the machine's status")
	if err != nil && s.refreshHostNode(ctx) {
		body, err = s.get(ctx, s.vmPath("/status/current"), "the machine's status")
	}
	if err != nil {
		return vmStatus{}, err
	}
	status, err := decodeData[vmStatus](body)
	if err != nil {
		return status, s.server.Errorf(call.FaultProtocol, nil, "%v", err)
	}
	return status, nil
}

// refreshHostNode looks the machine up again and updates s.node. It reports whether the machine has moved to
// another node.
func (s *session) refreshHostNode(ctx context.Context) bool {
	body, err := s.get(ctx, vmListPath, "")
	if err != nil {
		return false
	}
	list, _ := parseVMList(body)
	i := slices.IndexFunc(list, func(g vmEntry) bool { return string(g.ID) == s.vmid })
	if i < 0 || list[i].Node == s.node {
		return false
	}
	s.node = list[i].Node
	return true
}

// Switch starts a stop or start task, and waits until the task has ended or the machine is in the requested
// state.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	path, body := s.vmPath("/status/stop"), stopTimeoutParam
	if op == fencing.OpOn {
		path, body = s.vmPath("/status/start"), "timeout=30"
	}
	sent, a, err := s.c.SendPowerCommand(ctx, path, formType, body)
	if err != nil {
		return sent, err
	}
	if !a.OK() {
		if a.Status == http.StatusForbidden {
			return sent, s.server.Errorf(call.FaultPrivilege, nil, "%s", s.permissionDeniedText())
		}
		return sent, s.c.StatusError(a, "power control")
	}
	task, err := decodeData[string](a.Body)
	if err != nil || !strings.HasPrefix(task, "UPID:") {
		return sent, nil // the command was accepted, and the status will show the result
	}
	return sent, s.waitForTask(ctx, op, task)
}

// findRunningStop returns the task of an earlier attempt that is still stopping the machine, or "".
func (s *session) findRunningStop(ctx context.Context) string {
	body, _ := s.get(ctx, apiPath+"/nodes/"+s.node+"/tasks?source=active&typefilter=qmstop&vmid="+s.vmid, "")
	tasks, _ := decodeData[[]struct{ UPID, Status string }](body)
	for _, t := range tasks {
		if t.Status == "RUNNING" {
			return t.UPID
		}
	}
	return ""
}

// waitForTask waits until the task has ended or the machine is in the requested state. It checks both because
// the machine is off some time before the task has finished its cleanup.
func (s *session) waitForTask(ctx context.Context, op fencing.Op, task string) error {
	for gap := pollMin; ; gap = min(gap*3/2, pollMax) {
		if status, err := s.readStatus(ctx); err == nil {
			if on, err := status.isOn(s.hasSavedState); err == nil && on == (op == fencing.OpOn) {
				return nil
			}
		}
		body, err := s.get(ctx, apiPath+"/nodes/"+s.node+"/tasks/"+url.PathEscape(task)+"/status", "the task status")
		if result := parseTaskResult(body); err == nil && result.succeeded() {
			return nil
		} else if err == nil && result != "" {
			if op == fencing.OpOff && result.wasLockedOut() {
				if earlier := s.findRunningStop(ctx); earlier != "" && earlier != task {
					task = earlier
					continue
				}
			}
			why, permanent := result.failureReason()
			fault := call.FaultBusy
			if permanent {
				fault = call.FaultProtocol
			}
			return s.server.Errorf(fault, nil, "did not change the power state of VM %s: %s", s.vmid, why)
		}
		if !bounded.Sleep(ctx, gap) {
			return s.server.Errorf(call.FaultTimeout, ctx.Err(), "has not yet changed the power state of VM %s", s.vmid)
		}
	}
}

// Close closes the connections. There is no session to log out of.
func (s *session) Close() { s.c.Close() }
