package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// shippedScripts lists the standard scripts that Heartbeat, resource-agents and DRBD install in resource.d.
var shippedScripts = []string{
	"apache", "AudibleAlarm", "db2", "Delay", "drbddisk", "drbdlinks", "drbdupper", "Filesystem", "hto-mapfuncs", "ICP",
	"ids", "IPaddr", "IPaddr2", "IPsrcaddr", "IPv6addr", "ldirectord", "LinuxSCSI", "LVM", "LVSSyncDaemonSwap", "MailTo",
	"OCF", "portblock", "Raid1", "SendArp", "ServeRAID", "WAS", "WinPopup", "Xinetd",
}

// Script directories, in the order in which Heartbeat searches them.
const (
	resourceDir = "/etc/ha.d/resource.d/"
	initDir     = "/etc/init.d/"
)

// scriptAdvice maps Heartbeat scripts to advice on what to use in picket instead.
var scriptAdvice = map[string]string{
	"LVM": "for shared disks, use the agent 'ocf: heartbeat:LVM-activate', which ensures that only one node " +
		"activates the volume group",
	"IPsrcaddr": "for an IPv6 address, set 'source: true' instead",
	"OCF":       "alternatively, use the agent directly as 'ocf: heartbeat:NAME' with its 'params'",
}

// inResourceDir reports whether a script is in resource.d. A standard script is assumed to be there if the
// directory was not available, or if it has arguments, which only the scripts in resource.d accept.
func (im *importer) inResourceDir(script string, hasArgs bool) bool {
	if _, ok := im.files.Scripts[script]; ok {
		return true
	}
	return (im.files.Scripts == nil || hasArgs) && slices.Contains(shippedScripts, script)
}

// convertScript converts a script in resource.d or an init script. The drbddisk script and systemd units become
// built-in resources.
func (im *importer) convertScript(line int, script string, args []string) resource {
	if script == "" || strings.ContainsRune(script, '/') || strings.HasPrefix(script, ".") {
		im.Fail("haresources", line, "use the name of a script in "+resourceDir+" or "+initDir,
			"%s is not a valid script name", printable(script))
		return resource{}
	}
	if script == "drbddisk" && len(args) <= 1 {
		return resource{Resource: im.ConvertDRBD("haresources", line, strings.Join(args, ""))}
	}
	inResourceDir := im.inResourceDir(script, len(args) > 0)
	if unit := strings.HasSuffix(script, ".service"); unit && !inResourceDir && len(args) == 0 {
		im.NoteMapped("haresources", line, "disable the unit so that it does not start at boot",
			"%s is a systemd unit, which Heartbeat could not run, and becomes 'systemd: %s'",
			printable(script), printable(script))
		return resource{Resource: convert.SystemdResource(script)}
	}
	if inResourceDir || script == killNFSScript {
		if r, out := im.omitUnusableScript(line, script); out {
			return r
		}
	}
	if !inResourceDir && len(args) == 0 {
		im.NoteTodo("haresources", line,
			"if the service has a systemd unit, use 'systemd: "+printable(script)+".service' instead, and disable it at boot",
			"%s becomes 'script: %s%s', and its 'status' action must return LSB exit codes (0 if running, 3 if stopped)",
			printable(script), initDir, printable(script))
		return resource{Resource: im.ConvertScript("haresources", line, initDir+script, state.StyleLSB, nil)}
	}
	path := resourceDir + script
	if !inResourceDir && im.files.Scripts != nil {
		path = initDir + script
	}
	fix := "make sure that the script and its dependencies (shellfuncs) are on every node"
	if a := scriptAdvice[script]; a != "" {
		fix += "; " + a
	}
	im.NoteTodo("haresources", line, fix,
		"%s becomes 'script: %s', which picket calls with the same arguments as Heartbeat did", printable(script), printable(path))
	return resource{Resource: im.ConvertScript("haresources", line, path, state.StyleHeartbeat, args)}
}

// killNFSScript is a script found in most tutorials for NFS on DRBD. It runs 'killall -9 nfsd' regardless of
// the action.
const killNFSScript = "killnfsd"

// nfsServers lists the service names that distributions use for the NFS server.
var nfsServers = []string{"nfs", "nfs-kernel-server", "nfs-server", "nfsserver"}

// omitUnusableScript inspects a script and reports whether it must be omitted, in which case it also returns a
// placeholder. A script that ignores its action would do its work on every status check, which picket runs
// every few seconds.
func (im *importer) omitUnusableScript(line int, script string) (resource, bool) {
	text, exists := im.files.Scripts[script]
	h := scriptUsable
	if exists {
		im.CheckFinished("resource.d/"+printable(script), text, convert.ScriptSyntax)
		h = classifyScript(string(text))
	}
	if script == killNFSScript && h == scriptUsable {
		h = scriptIgnoresAction
	}
	switch h {
	case scriptIgnoresAction:
		fix := "implement start, stop and a read-only status action that prints 'running' or 'stopped', and then add " +
			"it as 'script: " + resourceDir + printable(script) + "'"
		if script == killNFSScript {
			fix = "add the NFS server ('systemd: nfs-server.service') to the group after its file system; picket kills " +
				"any processes that remain after a stop"
		}
		note := im.NoteLost
		if script == killNFSScript && im.servesNFS {
			note, fix = im.NoteTodo, "no replacement is needed, because picket stops the group's NFS server and kills any "+
				"processes that remain"
		}
		note("haresources", line, fix,
			"%s was not imported, because it ignores its action argument and would do its work each time picket checks "+
				"its status, every few seconds", printable(script))
		why := printable(script) + " was not imported, because it ignores its action argument"
		return resource{Resource: convert.OmittedResource(why)}, true
	case scriptLacksStatus:
		im.NoteLost("haresources", line,
			"add a 'status' action that prints 'running' or 'stopped', or replace the script with filesystem and "+
				"systemd resources, which picket can monitor",
			"%s has no working 'status' action, so picket can only monitor the processes that it starts; if it starts "+
				"none, the start may be treated as failed, and picket cannot confirm that a stop has undone its mounts and settings", printable(script))
	}
	return resource{}, false
}

// scriptBehavior describes how a script handles its actions, as far as its text shows.
type scriptBehavior int

const (
	scriptUsable        scriptBehavior = iota // no problem was found
	scriptLacksStatus                         // it implements start and stop, but not status
	scriptIgnoresAction                       // it does the same for every action
)

var (
	shellComment   = lazyregexp.New(`(?m)(^|\s)#.*$`)
	readsArguments = lazyregexp.New(`\$[1-9@*#]|\$\{[1-9@*#]|(?i:argv)|\bshift\b|\bgetopts?\b`)
	delegates      = lazyregexp.New(`(?m)^\s*(\.|source|exec)\s|\$[@*]|["'=\s]\$\{?[1-9]\}?["']?\s*([;&|]|$)`)
	// sourcing Heartbeat's library does not handle any action
	shellFuncs     = lazyregexp.New(`(?m)^\s*(\.|source)\s+\S*shellfuncs\b`)
	mentionsStart  = lazyregexp.New(`\bstart\b`)
	mentionsStatus = lazyregexp.New(`(?i)status|monitor`)
	emptyStatus    = lazyregexp.New(`(?s)\bstatus["']?\)\s*(exit\s+\d+|true|:|return\s+\d+)?\s*;;`)
)

// classifyScript examines the text of a shell script. It returns scriptUsable unless the text clearly shows a
// problem.
func classifyScript(text string) scriptBehavior {
	if len(text) == 0 || strings.ContainsRune(text, 0) {
		return scriptUsable // empty or binary
	}
	text = shellComment.ReplaceAllString(text, "")
	own := shellFuncs.ReplaceAllString(text, "")
	switch {
	case strings.TrimSpace(text) == "":
		return scriptUsable
	case !readsArguments.MatchString(text) && !delegates.MatchString(text):
		return scriptIgnoresAction
	case mentionsStart.MatchString(text) && !mentionsStatus.MatchString(text) && !delegates.MatchString(own), emptyStatus.MatchString(text):
		return scriptLacksStatus
	}
	return scriptUsable
}
