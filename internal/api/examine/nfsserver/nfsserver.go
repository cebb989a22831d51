// Package nfsserver checks the settings of the kernel's NFS server without which its clients lose their locks in a
// failover. Two clients could then write to a file that each of them has locked.
package nfsserver

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

const guide = " (see 'Prepare an NFS server' in docs/how-to/shared-storage.md)"

// Settings holds one node's NFS server settings.
type Settings struct {
	// ClientDir is where nfsdcld records the clients that may reclaim their locks, without symbolic links.
	ClientDir string `json:"client_dir"`
	// Scope is the server scope, or "" if it is the node's host name.
	Scope    string `json:"scope,omitempty"`
	Version3 bool   `json:"version3,omitempty"`
}

// IsServer reports whether r runs the server on one node at a time.
func IsServer(r state.ResourceConfig) bool {
	return IsUnit(r) || isAgent(r, "nfsserver") && !r.RunsEverywhere()
}

// IsUnit reports whether r runs the server through its systemd unit, on one node at a time.
func IsUnit(r state.ResourceConfig) bool {
	return hasUnit(r, "nfs-server.service", "nfs-kernel-server.service") && !r.RunsEverywhere()
}

func hasUnit(r state.ResourceConfig, names ...string) bool {
	return r.Systemd != nil && slices.Contains(names, r.Systemd.Unit)
}

// Problem explains why the clients of the server r would lose their locks, and how to prevent that. It returns "" if
// they would not. before lists the resources that start before r, and s is nil if the settings are unknown.
func Problem(r state.ResourceConfig, before []state.ResourceConfig, s *Settings) string {
	var fixes []string
	mounts := mountPoints(before)
	if len(mounts) == 0 {
		return "" // Nothing that the server exports moves with it.
	}
	isShared := func(dir string) bool {
		return slices.ContainsFunc(mounts, func(m string) bool { return strings.HasPrefix(path.Clean(dir)+"/", m+"/") })
	}
	need := func(isMissing bool, format string, args ...any) {
		if isMissing {
			fixes = append(fixes, fmt.Sprintf(format, args...))
		}
	}
	switch {
	case !IsUnit(r):
		need(!isShared(agentParam(r, "nfsserver", "nfs_shared_infodir")) && !isShared("/var/lib/nfs"),
			"set 'nfs_shared_infodir: %s/nfsinfo' under 'params'", mounts[0])
		need(agentParam(r, "nfsserver", "nfs_server_scope") == "", "set 'nfs_server_scope: NAME' under 'params', with a name that no other server uses")
	case s != nil:
		need(!isShared(s.ClientDir), "run 'nfsconf --set nfsdcld storagedir %s/clients'", mounts[0])
		need(!slices.ContainsFunc(before, func(b state.ResourceConfig) bool { return hasUnit(b, "nfsdcld.service") }),
			"add '- systemd: nfsdcld.service' before the server")
		need(s.Version3, "run 'nfsconf --set nfsd vers3 n'")
		need(s.Scope == "", "give the server the same scope on every node")
	}
	return describe(fixes...)
}

// MovesWithStorage reports whether r is a server to which Problem applies. before is as for Problem.
func MovesWithStorage(r state.ResourceConfig, before []state.ResourceConfig) bool {
	return IsServer(r) && len(mountPoints(before)) > 0
}

// IsWritableExport reports whether r exports a directory from one node at a time, and clients may be able to write to it.
func IsWritableExport(r state.ResourceConfig) bool {
	return isAgent(r, "exportfs") && !r.RunsEverywhere() && !slices.Contains(strings.Split(agentParam(r, "exportfs", "options"), ","), "ro")
}

// ExportProblem is like Problem for an export whose server does not move with its storage. Such a server has no record of the clients, and
// is not in its grace period when the export arrives, so it grants their locks to others.
func ExportProblem(before []state.ResourceConfig) string {
	if len(mountPoints(before)) == 0 {
		return ""
	}
	return describe("list '- systemd: nfsdcld.service' and '- systemd: nfs-server.service' after the file system, and run no other NFS server on these nodes")
}

func mountPoints(list []state.ResourceConfig) (mounts []string) {
	for _, b := range list {
		if b.Filesystem != nil {
			mounts = append(mounts, b.Filesystem.Mount)
		} else if dir := agentParam(b, "Filesystem", "directory"); dir != "" {
			mounts = append(mounts, path.Clean(dir))
		}
	}
	return mounts
}

// Disagreement is like Problem for settings that must be the same on two nodes.
func Disagreement(s, other Settings, otherNode string) string {
	switch {
	case s.Scope != other.Scope:
		return describe(fmt.Sprintf("replace the scope %q with %q, which %s has", s.Scope, other.Scope, otherNode))
	case s.ClientDir != other.ClientDir:
		return describe(fmt.Sprintf("run 'nfsconf --set nfsdcld storagedir %s', as on %s", other.ClientDir, otherNode))
	}
	return ""
}

func describe(fixes ...string) string {
	if len(fixes) == 0 {
		return ""
	}
	return "NFS clients would lose their locks in a failover: " + strings.Join(fixes, ", and ") + guide
}

func isAgent(r state.ResourceConfig, agent string) bool {
	return r.OCF != nil && r.OCF.Provider == "heartbeat" && r.OCF.Agent == agent
}

// agentParam returns the value of a parameter if r is the given stock agent, and otherwise "".
func agentParam(r state.ResourceConfig, agent, name string) string {
	if !isAgent(r, agent) {
		return ""
	}
	for _, p := range r.OCF.Params {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}
