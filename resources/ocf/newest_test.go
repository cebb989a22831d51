package ocf

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// fixedServer is a MariaDB server whose state the test sets.
type fixedServer struct {
	mariaDBServer
	at   position
	link link
	err  error
}

func (s fixedServer) readPosition(context.Context) (position, error)   { return s.at, s.err }
func (s fixedServer) readLink(context.Context, ids.Node) (link, error) { return s.link, s.err }

// TestReplicaOutlivesFailedMonitor checks that a replica is not restarted for having lost its primary, but for any other failure.
func TestReplicaOutlivesFailedMonitor(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		server    fixedServer
		outOfSync bool
		want      state.CopyState
	}{
		"disconnected": {want: state.CopyReady},
		"connected":    {server: fixedServer{link: link{receiving: true}}, want: state.CopyFailed},
		"unreadable":   {server: fixedServer{err: errors.New("no answer")}, want: state.CopyFailed},
		"writable":     {server: fixedServer{at: position{Writable: true}}, want: state.CopyFailed},
		"out of sync":  {outOfSync: true, want: state.CopyFailed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPairFixture(t, "")
			p.setOwner("node2", 7)
			p.setTestAttribute("node2", rolePrefix, "node2 7")
			p.reconcileOnce()
			p.server = test.server
			p.log.withView(func(v *resources.View) { v.Nodes[0].Complete = !test.outOfSync })
			p.setMonitorExitCode(codeError)
			if c := p.reconcileOnce(); c.Is != test.want {
				t.Errorf("the replica is %+v, want %s", c, test.want)
			}
		})
	}
}

// TestUnverifiedSwitchoverNeedsConsent checks which primaries report that a switchover may lose writes.
func TestUnverifiedSwitchoverNeedsConsent(t *testing.T) {
	t.Parallel()
	for agent, want := range map[string]bool{
		"suse:SAPHana": true, "heartbeat:db2": true, "heartbeat:pgsql async": true, "heartbeat:pgsql sync": false, "heartbeat:pgsqlms": false,
		"heartbeat:redis": false, "heartbeat:mariadb": false, "heartbeat:mysql": false, "pacemaker:Stateful": false, "heartbeat:conntrackd": false,
	} {
		name, mode, _ := strings.Cut(agent, " ")
		a := &Agent{opt: Options{Params: []state.Param{{Name: "rep_mode", Value: mode}}}}
		a.opt.Provider, a.opt.Agent, _ = strings.Cut(name, ":")
		if got := newReplica(a, nil).switchoverLoss(); (got != "") != want {
			t.Errorf("%s: the loss is %q", agent, got)
		}
	}

	p := newPairFixture(t, "")
	p.setOwner("node1", 10)
	checkError(t, "promotion", p.Start(t.Context(), 10, false), "")
	if c := p.reconcileOnce(); c.Unreplicated == "" {
		t.Errorf("the primary of an unknown agent reports %+v", c)
	}
	checkError(t, "demotion", p.Stop(t.Context()), "")
	p.setOwner("", 0)
	if c := p.reconcileOnce(); c.Unreplicated != "" {
		t.Errorf("the demoted replica reports %+v", c)
	}
}
