package examine

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine/nfsserver"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources"
)

// dangersOf returns the refusals of a new group with the given resources, whose nodes n1, n2 and so on give the responses.
func dangersOf(list []state.ResourceConfig, responses ...examineResponse) string {
	g, e := state.GroupConfig{Name: "g", Resources: list}, examineResults{responses: map[ids.Node]examineResponse{}}
	for i, a := range responses {
		n := ids.Node("n" + string(rune('1'+i)))
		g.Nodes, e.responses[n] = append(g.Nodes, n), a
	}
	return strings.Join(e.buildReport(config.Cluster{Config: state.Config{Groups: []state.GroupConfig{g}}}, state.Config{}).dangers, "\n")
}

var sharedMount = state.ResourceConfig{ID: "filesystem:/srv/nfs", Filesystem: &state.FilesystemResource{Mount: "/srv/nfs", Device: "/dev/vg/data"}}

func TestThinVolumeNeedsItsGroup(t *testing.T) {
	thin := examineResponse{Resources: map[ids.Resource]resources.Obstacle{
		sharedMount.ID: {Text: "thin", Unsafe: true, Works: true, Absent: true, TwoNodes: true},
	}}
	lvm := state.ResourceConfig{ID: "lvm:vg", Other: &state.Other{Kind: state.VolumeGroupKind}}
	if got := dangersOf([]state.ResourceConfig{sharedMount}, examineResponse{}, thin); !strings.Contains(got, "on n2: thin") {
		t.Errorf("without an lvm entry: %q", got)
	}
	if got := dangersOf([]state.ResourceConfig{lvm, sharedMount}, thin, thin) + dangersOf([]state.ResourceConfig{sharedMount}, thin); got != "" {
		t.Errorf("with an lvm entry, or with a single node: %q", got)
	}
}

func TestNFSServerMustKeepLocks(t *testing.T) {
	unit := func(name string) state.ResourceConfig {
		return state.ResourceConfig{ID: ids.Resource("systemd:" + name), Systemd: &state.SystemdResource{Unit: name}}
	}
	agent := func(params ...state.Param) []state.ResourceConfig {
		return []state.ResourceConfig{sharedMount, {ID: "ocf:nfs", OCF: &state.OCFResource{Provider: "heartbeat", Agent: "nfsserver", Params: params}}}
	}
	complete := []state.ResourceConfig{sharedMount, unit("nfsdcld.service"), unit("nfs-server.service")}
	export := func(options string) state.ResourceConfig {
		return state.ResourceConfig{ID: "ocf:export", OCF: &state.OCFResource{Provider: "heartbeat", Agent: "exportfs", Params: []state.Param{{Name: "options", Value: options}}}}
	}
	good := nfsserver.Settings{ClientDir: "/srv/nfs/clients", Scope: "files"}
	infoDir, scope := state.Param{Name: "nfs_shared_infodir", Value: "/srv/nfs/info"}, state.Param{Name: "nfs_server_scope", Value: "files"}
	for _, c := range []struct {
		list   []state.ResourceConfig
		second nfsserver.Settings
		want   string
	}{
		{complete, good, ""},
		{complete, nfsserver.Settings{ClientDir: "/srv/nfs2", Scope: "files"}, "nfsconf --set nfsdcld storagedir /srv/nfs/clients"},
		{complete, nfsserver.Settings{ClientDir: "/srv/nfs/other", Scope: "files"}, "storagedir /srv/nfs/clients', as on n1"},
		{complete, nfsserver.Settings{ClientDir: good.ClientDir}, "the same scope on every node"},
		{complete, nfsserver.Settings{ClientDir: good.ClientDir, Scope: "n2"}, `replace the scope "n2" with "files"`},
		{complete, nfsserver.Settings{ClientDir: good.ClientDir, Scope: "files", Version3: true}, "nfsconf --set nfsd vers3 n"},
		{[]state.ResourceConfig{sharedMount, unit("nfs-server.service")}, good, "- systemd: nfsdcld.service"},
		{agent(infoDir, scope), nfsserver.Settings{}, ""},
		{append(agent(infoDir, scope), export("rw")), good, ""},
		{append(complete, export("rw")), good, ""},
		{[]state.ResourceConfig{sharedMount, export("rw")}, good, "'- systemd: nfs-server.service' after the file system"},
		{[]state.ResourceConfig{unit("nfs-server.service"), sharedMount, export("rw")}, good, "after the file system"},
		{[]state.ResourceConfig{sharedMount, export("sync,ro")}, good, ""},
		{[]state.ResourceConfig{export("rw")}, good, ""},
		{agent(infoDir), good, "nfs_server_scope"},
		{agent(scope), good, "nfs_shared_infodir: /srv/nfs/nfsinfo"},
	} {
		got := dangersOf(c.list, examineResponse{NFS: &good}, examineResponse{NFS: &c.second})
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.second, got, c.want)
		}
	}
	if got := dangersOf(complete, examineResponse{NFS: &nfsserver.Settings{Version3: true}}); got != "" {
		t.Errorf("a server that cannot fail over is refused: %s", got)
	}
}
