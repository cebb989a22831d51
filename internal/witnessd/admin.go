package witnessd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// AdminRequest is a request from the server's administrator. It adds the cluster name in Add, or removes the
// one in Remove. If both are empty, it requests the List.
type AdminRequest struct {
	Add    string `json:"add,omitempty"`
	Remove string `json:"remove,omitempty"`
	// Force removes a cluster even if it depends on the server.
	Force bool `json:"force,omitempty"`
}

// AdminResponse is the response to an AdminRequest. For an added cluster, it holds the address that the cluster
// should use, with the server's guess of its own host. For a list request, it holds the List.
type AdminResponse struct {
	Address witness.Address `json:"address,omitzero"`
	List    List            `json:"list,omitzero"`
	Error   *control.Error  `json:"error,omitempty"`
	// Unchanged accompanies the error if a cluster already uses the name to add, or the cluster to remove has
	// already been removed. The error remains for older clients, which would otherwise print an empty address.
	Unchanged bool `json:"unchanged,omitempty"`
}

// ErrDown means that no witness server is running for the state directory.
var ErrDown = control.Unavailable("", "no witness server is running on this machine",
	"to set one up, run 'picket witness add NAME'; to start an existing one, run 'systemctl start picket-witness'; to see a cluster's witness, run 'picket status' on one of its nodes")

// adminSocketPath returns the path of the socket for administrative requests. Only the owner of the directory
// and root can access it.
func adminSocketPath(dir string) string { return filepath.Join(dir, "socket") }

// SendAdminRequest sends an administrative request to the witness server that uses the state directory dir. It returns
// ErrDown if no such server is running.
func SendAdminRequest(ctx context.Context, dir string, o AdminRequest) (r AdminResponse, err error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", adminSocketPath(dir))
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED):
		return r, ErrDown
	case errors.Is(err, fs.ErrPermission):
		return r, control.Refused("", "permission denied for "+dir, "run the command as root")
	case err != nil:
		return r, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err = json.NewEncoder(c).Encode(o); err == nil {
		err = json.NewDecoder(c).Decode(&r)
	}
	if err != nil {
		return r, &control.Error{Class: control.ClassUnknown, Text: "the witness server did not respond: " + err.Error(),
			Action: "run 'picket witness list' to see whether the change was made, and check the log on this machine: journalctl -u picket-witness"}
	}
	if r.Error != nil {
		return r, r.Error
	}
	return r, nil
}

// serveAdmin serves one administrative request on c.
func (w *Witness) serveAdmin(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	var o AdminRequest
	if json.NewDecoder(c).Decode(&o) != nil {
		return
	}
	r, err := w.ExecuteAdminRequest(o)
	if err != nil && !errors.As(err, &r.Error) {
		r.Error = &control.Error{Class: control.ClassInternal, Text: err.Error()}
	}
	_ = json.NewEncoder(c).Encode(r)
}

// ExecuteAdminRequest carries out an administrative request in this process.
func (w *Witness) ExecuteAdminRequest(o AdminRequest) (r AdminResponse, err error) {
	switch {
	case o.Add != "":
		r.Address, err = w.addCluster(o.Add)
	case o.Remove != "":
		err = w.removeCluster(o.Remove, o.Force)
	default:
		r.List = w.List()
	}
	if unchanged, ok := errors.AsType[unchangedError](err); ok {
		return AdminResponse{Unchanged: true}, unchanged.error
	}
	return r, err
}

// unchangedError marks the error of an administrative request that is already in effect.
type unchangedError struct{ error }

// addCluster registers a cluster name and returns its address, which includes a new token. If the name is
// registered but no cluster has used it yet, the new token replaces the old one.
func (w *Witness) addCluster(name string) (witness.Address, error) {
	a := witness.Address{Name: name, Server: witness.FingerprintOf(w.dir.cert.Leaf)}
	if err := ids.CheckName("name", name); err != nil {
		return a, control.Usage("%s", err)
	}
	a.Host, a.Port = w.advertisedAddress()
	_, _ = rand.Read(a.Token[:]) // Read never fails.
	w.adminMu.Lock()
	defer w.adminMu.Unlock()
	w.mu.Lock()
	c := w.clusters[name]
	if c == nil && len(w.clusters) < maxClusters {
		c = newClusterEntry()
		w.clusters[name] = c
	}
	w.mu.Unlock()
	if c == nil {
		return a, control.Refused("", fmt.Sprintf("this witness server already has the maximum of %d clusters", maxClusters),
			"remove a cluster, or set up another witness server")
	}
	_, err := w.updateRecord(name, c, func(r record) (record, error) {
		exists := control.Refused("", "a cluster named "+name+" already exists on this witness server",
			"choose a different name, or first run: picket witness remove "+name)
		switch {
		case c.readErr != nil:
			return r, exists
		case r.Cluster != "":
			return r, unchangedError{exists}
		}
		return record{Token: pki.HashSecret(a.Token[:])}, nil
	})
	return a, err
}

// advertisedAddress returns the host and port at which nodes can probably reach this server. The host is the
// listen address if that is specific, otherwise the machine's first global unicast address, and otherwise its
// host name.
func (w *Witness) advertisedAddress() (host string, port uint16) {
	port = witness.DefaultPort
	if w.listenAddr != nil {
		if port = uint16(w.listenAddr.Port); !w.listenAddr.IP.IsUnspecified() {
			return w.listenAddr.IP.String(), port
		}
	}
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String(), port
		}
	}
	host, _ = os.Hostname()
	return host, port
}

// removeCluster deletes a cluster's record. Unless force is set, it refuses if a node is using the vote, or if
// the cluster may have contacted the server within the last minute.
func (w *Witness) removeCluster(name string, force bool) error {
	w.adminMu.Lock()
	defer w.adminMu.Unlock()
	w.mu.Lock()
	c := w.clusters[name]
	w.mu.Unlock()
	if c == nil {
		err := control.Usage("this witness server has no cluster '%s'; to list the clusters, run: picket witness list", name)
		if w.dir.wasRemoved(name) {
			return unchangedError{err}
		}
		return err
	}
	if err := c.acquireWriteLock(); err != nil {
		return err
	}
	defer func() { <-c.writeLock }()
	w.mu.Lock()
	status := w.clusterStatus(name, c)
	w.mu.Unlock()
	forceHint := "; or, to remove it anyway, run: picket witness remove " + name + " --force"
	switch {
	case force:
	case status.Alone != nil && status.Alone.Still:
		return control.Refused("", fmt.Sprintf("%s of cluster %s is using this witness's vote to run without its peer, and needs the vote again after a restart", status.Alone.Node, name),
			"wait until both nodes are connected again"+forceHint)
	case status.State != Unused && !status.State.NeedsAttention():
		return control.Refused("", name+" may have contacted this server within the last minute, and cannot tolerate a node failure without its witness",
			"run 'picket witness use' on one of its nodes to configure another witness, then wait a minute"+forceHint)
	}
	if err := w.dir.removeRecord(name); err != nil {
		return wrapWriteError(err)
	}
	w.dir.markRemoved(name)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clusters, name)
	return nil
}
