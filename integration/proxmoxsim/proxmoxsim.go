// Package proxmoxsim is the API of a cluster of Proxmox VE, as its published schema and sources describe it, over real
// HTTPS on loopback: as much of it as is needed to switch virtual machines. What goes wrong on the way is httpsim's.
package proxmoxsim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/httpsim"
)

// VM is a virtual machine.
type VM struct {
	ID   int
	Host string // the node that runs it
	UUID string
	// On is whether it has a process.
	On bool
	// Lock is that of its configuration, Saved says that its memory is kept, HA that Proxmox manages it.
	Lock      string
	Saved, HA bool
	// StopDelay is how long its process takes to end, Deaf one that never does.
	StopDelay   time.Duration
	IgnoresStop bool
	// MovesTo is where it goes when it is next asked to stop, which fails then.
	MovesTo string
	// LockFailures makes that many tasks fail to get hold of it.
	LockFailures int
	Type         string // "qemu" unless given

	offAt time.Time
}

// Cluster is what all nodes answer for.
type Cluster struct {
	Token string // USER@REALM!NAME=SECRET
	VMs   []*VM
	// UnreachableNodes are nodes that the others do not reach; Audits are the privileges of the token, both unless given.
	UnreachableNodes []string
	Privileges       []string

	mu       sync.Mutex
	commands []string
	tasks    map[string]*task
}

type task struct {
	end    time.Time
	status string
}

// Serve starts one of its nodes.
func (c *Cluster) Serve() (*httpsim.Server, error) { return httpsim.New(c, httpsim.Certificate{}) }

// Commands are the power commands that arrived with the right to give them, as "stop 101 on pve1".
func (c *Cluster) Commands() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string(nil), c.commands...)
}

// Update changes machines while nobody is answered.
func (c *Cluster) Update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// IsRunning reports whether a machine has a process.
func (c *Cluster) IsRunning(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.VMs[i].isRunning()
}

func (v *VM) isRunning() bool {
	if !v.offAt.IsZero() && !time.Now().Before(v.offAt) {
		v.On, v.offAt = false, time.Time{}
	}
	return v.On
}

func (v *VM) status() string {
	if v.isRunning() {
		return "running"
	}
	return "stopped"
}

type object map[string]any

func writeData(w http.ResponseWriter, data any) {
	w.Header().Set("Content-Type", "application/json;charset=UTF-8")
	_ = json.NewEncoder(w).Encode(object{"data": data})
}

// writeError answers as pveproxy does: the reason stands in the status line, and a little in the body.
func writeError(w http.ResponseWriter, status int, message string) {
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(object{"data": nil, "message": message})
}

func (c *Cluster) hasPrivilege(privilege string) bool {
	if c.Privileges == nil {
		return true
	}
	for _, p := range c.Privileges {
		if p == privilege {
			return true
		}
	}
	return false
}

// ServeHTTP is the API.
func (c *Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	path, ok := strings.CutPrefix(r.URL.Path, "/api2/json")
	switch {
	case !ok:
		writeError(w, 501, "no such uri")
	case r.Header.Get("Authorization") != "PVEAPIToken="+c.Token:
		writeError(w, 401, "Authentication failed!")
	case path == "/cluster/resources" && r.URL.Query().Get("type") == "vm":
		list := []any{}
		for _, v := range c.VMs {
			if kind := v.kind(); c.hasPrivilege("VM.Audit") {
				list = append(list, object{"id": fmt.Sprintf("%s/%d", kind, v.ID), "vmid": v.ID, "node": v.Host,
					"type": kind, "status": "unknown", "template": 0})
			}
		}
		writeData(w, list)
	case path == "/access/permissions":
		rights := object{}
		for _, p := range []string{"VM.Audit", "VM.PowerMgmt"} {
			if c.hasPrivilege(p) {
				rights[p] = 1
			}
		}
		writeData(w, object{r.URL.Query().Get("path"): rights})
	case strings.HasPrefix(path, "/nodes/"):
		c.serveNode(w, r, strings.Split(path, "/")[2:])
	default:
		writeError(w, 501, "not implemented")
	}
}

func (v *VM) kind() string {
	if v.Type == "" {
		return "qemu"
	}
	return v.Type
}

// serveNode answers for one node: HOST/qemu/ID/... or HOST/tasks/UPID/status.
func (c *Cluster) serveNode(w http.ResponseWriter, r *http.Request, parts []string) {
	for _, dead := range c.UnreachableNodes {
		if parts[0] == dead {
			w.WriteHeader(595)
			return
		}
	}
	if len(parts) == 4 && parts[1] == "tasks" {
		t := c.tasks[parts[2]]
		switch {
		case t == nil:
			writeError(w, 400, "no such task")
		case time.Now().Before(t.end):
			writeData(w, object{"status": "running", "upid": parts[2]})
		default:
			writeData(w, object{"status": "stopped", "exitstatus": t.status, "upid": parts[2]})
		}
		return
	}
	for _, v := range c.VMs {
		if len(parts) > 3 && parts[1] == v.kind() && parts[2] == fmt.Sprint(v.ID) {
			if v.Host != parts[0] {
				break
			}
			c.serveVM(w, r, v, strings.Join(parts[3:], "/"))
			return
		}
	}
	writeError(w, 500, "Configuration file does not exist")
}

func (c *Cluster) serveVM(w http.ResponseWriter, r *http.Request, v *VM, endpoint string) {
	need := "VM.Audit"
	if r.Method == http.MethodPost {
		need = "VM.PowerMgmt"
	}
	if !c.hasPrivilege(need) {
		writeError(w, 403, "Permission check failed")
		return
	}
	switch r.Method + " " + endpoint {
	case "GET config":
		conf := object{"name": "vm", "memory": "2048"}
		if v.UUID != "" {
			conf["smbios1"] = "uuid=" + v.UUID + ",base64=1,product=eA=="
		}
		if v.Saved {
			conf["vmstate"] = "local:vm-101-state"
		}
		writeData(w, conf)
	case "GET status/current":
		current := object{"vmid": v.ID, "status": v.status(), "qmpstatus": v.status(), "ha": object{"managed": 0}}
		if v.HA {
			current["ha"] = object{"managed": 1, "state": "started"}
		}
		if v.Lock != "" {
			current["lock"] = v.Lock
		}
		writeData(w, current)
	case "POST status/stop", "POST status/start":
		verb := strings.TrimPrefix(endpoint, "status/")
		c.commands = append(c.commands, fmt.Sprintf("%s %d on %s", verb, v.ID, v.Host))
		t := v.runTask(verb)
		upid := fmt.Sprintf("UPID:%s:%08X:0001:0002:qm%s:%d:x@pve!t:", v.Host, len(c.commands), verb, v.ID)
		if c.tasks == nil {
			c.tasks = map[string]*task{}
		}
		c.tasks[upid] = t
		writeData(w, upid)
	default:
		writeError(w, 501, "not implemented")
	}
}

// runTask is the task: qemu-server's vm_stop and vm_start.
func (v *VM) runTask(verb string) *task {
	t := &task{status: "OK"}
	switch {
	case v.MovesTo != "":
		v.Host, v.MovesTo = v.MovesTo, ""
		t.status = "Configuration file does not exist"
	case v.LockFailures > 0:
		v.LockFailures--
		t.status = "can't lock file '/var/lock/qemu-server/lock-101.conf' - got timeout"
	case verb == "stop" && !v.isRunning():
	case v.Lock != "":
		t.status = "VM is locked (" + v.Lock + ")"
	case verb == "start":
		v.On = true
	case v.IgnoresStop:
	default:
		t.end = time.Now().Add(v.StopDelay + 50*time.Millisecond) // it cleans up
		v.offAt = time.Now().Add(v.StopDelay)
	}
	return t
}
