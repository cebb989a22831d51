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

// Order is what the administrator of the witness wants: to add a name, to remove one, or else the list.
type Order struct {
	Add    string `json:"add,omitempty"`
	Remove string `json:"remove,omitempty"`
	// Force removes a cluster that depends on the witness.
	Force bool `json:"force,omitempty"`
}

// Reply has the address of a name that was added, with the witness's guess of its host, or the list.
type Reply struct {
	Address witness.Address `json:"address,omitzero"`
	List    List            `json:"list,omitzero"`
	Error   *control.Error  `json:"error,omitempty"`
}

// ErrDown means that no witness serves the directory.
var ErrDown = control.Unavailable("", "no witness server is running on this machine",
	"to set one up, run 'picket witness add NAME'; to start an existing one, run 'systemctl start picket-witness'; to see a cluster's witness, run 'picket status' on one of its nodes")

// socket takes orders. The directory is open to its owner and root alone.
func socket(dir string) string { return filepath.Join(dir, "socket") }

// Send gives an order to the witness that serves a directory.
func Send(ctx context.Context, dir string, o Order) (r Reply, err error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", socket(dir))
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

func (w *Witness) serveOrder(c net.Conn) {
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	var o Order
	if json.NewDecoder(c).Decode(&o) != nil {
		return
	}
	r, err := w.Do(o)
	if err != nil && !errors.As(err, &r.Error) {
		r.Error = &control.Error{Class: control.ClassInternal, Text: err.Error()}
	}
	_ = json.NewEncoder(c).Encode(r)
}

// Do carries out an order.
func (w *Witness) Do(o Order) (r Reply, err error) {
	switch {
	case o.Add != "":
		r.Address, err = w.add(o.Add)
	case o.Remove != "":
		err = w.remove(o.Remove, o.Force)
	default:
		r.List = w.List()
	}
	return r, err
}

// add makes an entry, or gives one that no cluster has yet a new token.
func (w *Witness) add(name string) (witness.Address, error) {
	a := witness.Address{Name: name, Server: witness.FingerprintOf(w.disk.cert.Leaf)}
	if err := ids.CheckName("name", name); err != nil {
		return a, control.Usage("%s", err)
	}
	a.Host, a.Port = w.whereabouts()
	_, _ = rand.Read(a.Token[:]) // it never fails
	w.orders.Lock()
	defer w.orders.Unlock()
	w.mu.Lock()
	c := w.clusters[name]
	if c == nil && len(w.clusters) < maxClusters {
		c = newCluster()
		w.clusters[name] = c
	}
	w.mu.Unlock()
	if c == nil {
		return a, control.Refused("", fmt.Sprintf("this witness server already has the maximum of %d clusters", maxClusters),
			"remove a cluster, or set up another witness server")
	}
	_, err := w.change(name, c, func(r record) (record, error) {
		if r.Cluster != "" || c.damage != nil {
			return r, control.Refused("", "a cluster named "+name+" already exists on this witness server",
				"choose a different name, or first run: picket witness remove "+name)
		}
		return record{Token: pki.HashSecret(a.Token[:])}, nil
	})
	return a, err
}

// whereabouts is where nodes may reach this machine: the address that it listens at, or its first one.
func (w *Witness) whereabouts() (host string, port uint16) {
	port = witness.DefaultPort
	if w.listens != nil {
		if port = uint16(w.listens.Port); !w.listens.IP.IsUnspecified() {
			return w.listens.IP.String(), port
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

func (w *Witness) remove(name string, force bool) error {
	w.orders.Lock()
	defer w.orders.Unlock()
	w.mu.Lock()
	c := w.clusters[name]
	w.mu.Unlock()
	if c == nil {
		return control.Usage("this witness server has no cluster '%s'; to list the clusters, run: picket witness list", name)
	}
	if err := c.takeTurn(); err != nil {
		return err
	}
	defer func() { <-c.turn }()
	w.mu.Lock()
	shown := w.show(name, c)
	w.mu.Unlock()
	forced := "; or, to remove it anyway, run: picket witness remove " + name + " --force"
	switch {
	case force:
	case shown.Alone != nil && shown.Alone.Still:
		return control.Refused("", fmt.Sprintf("%s of cluster %s is using this witness's vote to run without its peer, and needs the vote again after a restart", shown.Alone.Node, name),
			"wait until both nodes are connected again"+forced)
	case shown.State != Unused && !shown.State.Bad():
		return control.Refused("", name+" may have contacted this server within the last minute, and cannot tolerate a node failure without its witness",
			"run 'picket witness use' on one of its nodes to configure another witness, then wait a minute"+forced)
	}
	if err := w.disk.remove(name); err != nil {
		return unwritable(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.clusters, name)
	return nil
}
