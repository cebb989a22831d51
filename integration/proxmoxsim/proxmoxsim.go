// Package proxmoxsim simulates the API of a Proxmox VE cluster over HTTPS on the loopback interface. It follows
// the published schema and source code, and implements only what is needed to start and stop virtual machines.
// Package httpsim provides the transport faults.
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

// VM is a simulated virtual machine.
type VM struct {
	ID   int
	Host string // the Proxmox node that hosts the VM
	UUID string
	// On is true while the VM's process is running.
	On bool
	// Lock is the lock on the VM's configuration, if any. Saved is true if the VM has a saved memory state. HA
	// is true if Proxmox's own HA manager manages the VM.
	Lock      string
	Saved, HA bool
	// StopDelay is how long the VM's process takes to exit. IgnoresStop makes a stop task succeed without
	// stopping the VM.
	StopDelay   time.Duration
	IgnoresStop bool
	// MovesTo, if not empty, is the node that the VM migrates to at the next power command. That command fails.
	MovesTo string
	// LockFailures is the number of upcoming tasks that fail to lock the VM.
	LockFailures int
	Type         string // defaults to "qemu"

	offAt time.Time
}

// Cluster is the state of a Proxmox cluster, which all of its nodes serve.
type Cluster struct {
	Token string // USER@REALM!NAME=SECRET
	VMs   []*VM
	// UnreachableNodes lists the nodes that the other nodes cannot reach.
	UnreachableNodes []string
	// Privileges lists the token's privileges. Nil grants both VM.Audit and VM.PowerMgmt.
	Privileges []string

	mu       sync.Mutex
	commands []string
	tasks    map[string]*task
}

type task struct {
	end    time.Time
	status string
}

// Serve starts an HTTPS server that acts as one node of the cluster.
func (c *Cluster) Serve() (*httpsim.Server, error) { return httpsim.New(c, httpsim.Certificate{}) }

// Commands returns the authorized power commands received so far, in the form "stop 101 on pve1".
func (c *Cluster) Commands() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string(nil), c.commands...)
}

// Update calls f while no request is being served, so that f can safely modify the cluster and its VMs.
func (c *Cluster) Update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// IsRunning reports whether the process of c.VMs[i] is running.
func (c *Cluster) IsRunning(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.VMs[i].isRunning()
}

// isRunning completes a delayed stop that is due and reports whether the VM is running.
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

// writeError sends an error response with a short JSON body, as pveproxy does. The real server also puts the
// reason into the status line.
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

// ServeHTTP implements the API.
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

// serveNode serves the paths below /nodes, which are HOST/qemu/ID/... and HOST/tasks/UPID/status.
func (c *Cluster) serveNode(w http.ResponseWriter, r *http.Request, parts []string) {
	for _, dead := range c.UnreachableNodes {
		if parts[0] == dead {
			w.WriteHeader(595)
			return
		}
	}
	if q := r.URL.Query(); len(parts) == 2 && parts[1] == "tasks" && q.Get("source") == "active" {
		list := []any{}
		for upid, t := range c.tasks {
			if time.Now().Before(t.end) && strings.Contains(upid, ":"+q.Get("typefilter")+":"+q.Get("vmid")+":") {
				list = append(list, object{"upid": upid, "status": "RUNNING"})
			}
		}
		writeData(w, list)
		return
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

const (
	lockTimeout = 10 * time.Second
	lockFailure = "can't lock file '/var/lock/qemu-server/lock-101.conf' - got timeout"
)

// runTask executes a start or stop task, modeled on vm_start and vm_stop in qemu-server.
func (v *VM) runTask(verb string) *task {
	t := &task{status: "OK"}
	switch {
	case v.MovesTo != "":
		v.Host, v.MovesTo = v.MovesTo, ""
		t.status = "Configuration file does not exist"
	case v.isRunning() && time.Until(v.offAt) > lockTimeout: // An earlier stop holds the lock.
		t.end, t.status = time.Now().Add(lockTimeout), lockFailure
	case v.LockFailures > 0:
		v.LockFailures--
		t.status = lockFailure
	case verb == "stop" && !v.isRunning():
	case v.Lock != "":
		t.status = "VM is locked (" + v.Lock + ")"
	case verb == "start":
		v.On = true
	case v.IgnoresStop:
	default:
		t.end = time.Now().Add(v.StopDelay + 50*time.Millisecond) // the task cleans up after the process has exited
		v.offAt = time.Now().Add(v.StopDelay)
	}
	return t
}
