package drbd

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// proofNode is node a with "proof: replication". It stands in for drbd-utils and for the cluster.
type proofNode struct {
	resources.Cluster
	r                        *replica
	view                     resources.View
	events, options, pending string // the output of events2, show and a dry run of adjust
	response                 string
	diskFailsAtDisconnect    bool
	excludeErr               error
	changes                  []string
}

// newSecondary returns a secondary that is connected to the owner b.
func newSecondary(t *testing.T) *proofNode {
	n := &proofNode{
		view: snapshotFromEvents(t, events84).view, response: confirmResponse,
		events:  strings.NewReplacer("Primary", "Secondary", "Secondary", "Primary").Replace(events84),
		options: "{ on-no-data-accessible\tsuspend-io;\n protocol   \tC; # default\n fencing  \tresource-and-stonith;\n}",
	}
	n.view.Owner, n.view.Epoch, n.view.Nodes[1].Up = "b", 7, true
	n.startDaemon(memo(filepath.Join(t.TempDir(), "r0")))
	return n
}

func (n *proofNode) startDaemon(c memo) {
	n.r = &replica{name: "r0", cluster: n, isProof: true, confirmed: c, mayBeAhead: c + "-ahead", fakeTools: n.run, stopWatching: func() {}}
	n.r.conf.Store(new(parseConfig(configXML)))
}

func (n *proofNode) tend() resources.ReplicaStatus {
	n.r.configReadAt, n.r.lastAttemptAt = time.Now(), time.Time{}
	return n.r.Tend(context.Background(), n.view)
}

func (n *proofNode) change(from, to string) { n.events = strings.Replace(n.events, from, to, 1) }

func (n *proofNode) run(args []string) (string, error) {
	switch args[1] {
	case "events2":
		return n.events, nil
	case "show":
		return n.options, nil
	case "--dry-run":
		return n.pending, nil
	case "disconnect":
		n.change("Connected", "StandAlone")
		if n.diskFailsAtDisconnect {
			n.change(" disk:UpToDate", " disk:Failed")
		}
	}
	n.changes = append(n.changes, strings.Join(args[1:len(args)-1], " "))
	return "", nil
}

func (n *proofNode) View() resources.View { return n.view }

func (n *proofNode) SetAttribute(context.Context, ids.Node, string, bool, *string) error { return nil }

func (n *proofNode) Ask(context.Context, ids.Node, ...string) (string, error) { return n.response, nil }

func (n *proofNode) Exclude(context.Context, ids.Node, string, int64) error {
	n.changes = append(n.changes, "exclude")
	return n.excludeErr
}

// TestDetach checks which events between the owner's confirmation and its failure still let the secondary give the proof.
func TestDetach(t *testing.T) {
	for _, c := range []struct {
		name   string
		happen func(*proofNode)
		want   bool
	}{
		{"nothing", func(*proofNode) {}, true},
		{"the daemon restarts", func(n *proofNode) { n.startDaemon(n.r.confirmed); n.tend() }, true},
		{"an adjust has work", func(n *proofNode) { n.startDaemon(n.r.confirmed); n.pending = "attach"; n.tend() }, false},
		{"a halt", func(n *proofNode) { _ = n.r.Halt(t.Context()) }, false},
		{"maintenance mode", func(n *proofNode) { n.view.Passive = true; n.tend(); n.view.Passive = false }, false},
		{"a new epoch", func(n *proofNode) { n.view.Epoch++; n.tend() }, false},
		{"the disk fails late", func(n *proofNode) { n.diskFailsAtDisconnect = true }, false},
		{"the disk is only consistent", func(n *proofNode) { n.change(" disk:UpToDate", " disk:Consistent") }, false},
	} {
		n := newSecondary(t)
		n.tend()
		n.response = ""
		c.happen(n)
		n.view.Deposed = true
		got := n.tend()
		if got.Detached != c.want || (got.Why == "") != c.want || c.want && !slices.Equal(n.changes, []string{"disconnect --force"}) {
			t.Errorf("%s: %+v after %q", c.name, got, n.changes)
		}
	}
}

func TestUnconfirmedSecondaryWaitsForReturnedOwner(t *testing.T) {
	n := newSecondary(t)
	n.change("Connected", "Connecting")
	n.view.Deposed = true
	n.tend()
	n.view.Deposed, n.view.Owner, n.view.Nodes[1].Up = false, "", false
	fenced := n.tend().Is
	n.view.Nodes[1].Up = true
	n.startDaemon(n.r.confirmed)
	returned := n.tend().Is
	n.view.Nodes[1].Copy.Is = state.CopyFailed
	if got := n.tend(); got.Is != state.CopyFailed {
		t.Errorf("with a broken replica on the owner: %+v", got)
	}
	n.change("Connecting", "Connected")
	connected := n.tend().Is
	if fenced != state.CopyReady || returned != state.CopyBusy || connected != state.CopyReady {
		t.Errorf("with the owner fenced: %s; returned: %s; connected: %s", fenced, returned, connected)
	}
}

func TestStaysDisconnectedFromFormerPrimary(t *testing.T) {
	n := newSecondary(t)
	n.r.isProof, n.view.Owner, n.view.FormerPrimary = false, "", "b"
	standAlone := strings.Replace(n.events, "Connected", "StandAlone", 1)
	n.events = "exists -\n"
	n.tend()
	n.events = standAlone
	n.tend()
	n.r.appliedConfig = configXML
	n.tend()
	n.view.FormerPrimary = ""
	n.tend()
	if !slices.Equal(n.changes, []string{"new-resource", "new-minor", "attach", "connect"}) {
		t.Errorf("ran %q", n.changes)
	}
}

func TestOwnerExcludesBeforeAdjust(t *testing.T) {
	n := newSecondary(t)
	n.view.Owner, n.events, n.pending, n.excludeErr = "a", events84, "disconnect", errors.New("no quorum")
	n.tend()
	n.excludeErr = nil
	n.tend()
	if !slices.Equal(n.changes, []string{"exclude", "exclude", "adjust"}) {
		t.Errorf("ran %q", n.changes)
	}
}

func TestOwnerConfirmsOnlyIfWritesWait(t *testing.T) {
	for from, to := range map[string]string{
		"": "", "Primary": "Secondary", "Established": "SyncSource", "7": "6",
		"suspend-io": "io-error", "resource-and-stonith": "dont-care", "\tC;": "\tA;",
	} {
		n, edit := newSecondary(t), strings.NewReplacer(from, to).Replace
		n.view.Owner, n.events, n.options = "a", edit(events84), edit(n.options)
		got, _, _ := n.r.Answer(t.Context(), "b", []string{confirmRequest, edit("7")})
		if (got == confirmResponse) != (from == "") {
			t.Errorf("with %q: %s", to, got)
		}
	}
}

func TestConfigForProof(t *testing.T) {
	const good = configXML + `<option name="on-no-data-accessible" value="suspend-io"/>` + "\n"
	for want, err := range map[string]error{
		"":                   parseConfig(good).checkProof("r0", false, false),
		"DRBD 8.4":           parseConfig(good).checkProof("r0", true, false),
		"systemctl disable":  parseConfig(good).checkProof("r0", false, true),
		"suspend-io":         parseConfig(configXML).checkProof("r0", false, false),
		"on-io-error detach": parseConfig(good+`<option name="on-io-error" value="pass_on"/>`).checkProof("r0", false, false),
	} {
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
