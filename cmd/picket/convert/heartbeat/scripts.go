package heartbeat

import (
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// shippedScripts are the scripts that Heartbeat, resource-agents and DRBD put into resource.d.
var shippedScripts = []string{
	"apache", "AudibleAlarm", "db2", "Delay", "drbddisk", "drbdlinks", "drbdupper", "Filesystem", "hto-mapfuncs", "ICP",
	"ids", "IPaddr", "IPaddr2", "IPsrcaddr", "IPv6addr", "ldirectord", "LinuxSCSI", "LVM", "LVSSyncDaemonSwap", "MailTo",
	"OCF", "portblock", "Raid1", "SendArp", "ServeRAID", "WAS", "WinPopup", "Xinetd",
}

// Directories of scripts, in the order in which Heartbeat searches them.
const (
	resourceDir = "/etc/ha.d/resource.d/"
	initDir     = "/etc/init.d/"
)

// scriptAdvice is what to use in picket instead of a script of Heartbeat's.
var scriptAdvice = map[string]string{
	"LVM": "for shared disks, use the agent 'ocf: heartbeat:LVM-activate', which ensures that only one node " +
		"activates the volume group",
	"IPsrcaddr": "for an IPv6 address, set 'source: true' instead",
	"OCF":       "alternatively, use the agent directly as 'ocf: heartbeat:NAME' with its 'params'",
}

// inResourceDir reports whether a script is in resource.d. Only those take arguments.
func (im *importer) inResourceDir(script string, hasArgs bool) bool {
	if _, ok := im.files.Scripts[script]; ok {
		return true
	}
	return (im.files.Scripts == nil || hasArgs) && slices.Contains(shippedScripts, script)
}

// convertScript makes a resource of a script of resource.d, or of an init script.
func (im *importer) convertScript(line int, script string, args []string) resource {
	if script == "" || strings.ContainsRune(script, '/') || strings.HasPrefix(script, ".") {
		im.Fail("haresources", line, "use the name of a script in "+resourceDir+" or "+initDir,
			"%s is not a valid script name", printable(script))
		return resource{}
	}
	if script == "drbddisk" && len(args) <= 1 {
		return resource{Resource: im.DRBD("haresources", line, strings.Join(args, ""))}
	}
	inResourceDir := im.inResourceDir(script, len(args) > 0)
	if unit := strings.HasSuffix(script, ".service"); unit && !inResourceDir && len(args) == 0 {
		im.Mapped("haresources", line, "disable the unit so that it does not start at boot",
			"%s is a systemd unit, which Heartbeat could not run, and becomes 'systemd: %s'",
			printable(script), printable(script))
		return resource{Resource: convert.Unit(script)}
	}
	if inResourceDir || script == killNFSScript {
		if r, out := im.omitUnusableScript(line, script); out {
			return r
		}
	}
	if !inResourceDir && len(args) == 0 {
		im.Todo("haresources", line,
			"if the service has a systemd unit, use 'systemd: "+printable(script)+".service' instead, and disable it at boot",
			"%s becomes 'script: %s%s', and its 'status' action must return LSB exit codes (0 if running, 3 if stopped)",
			printable(script), initDir, printable(script))
		return resource{Resource: convert.Script(initDir+script, state.StyleLSB, nil)}
	}
	path := resourceDir + script
	if !inResourceDir && im.files.Scripts != nil {
		path = initDir + script
	}
	fix := "make sure that the script and its dependencies (shellfuncs) are on every node"
	if a := scriptAdvice[script]; a != "" {
		fix += "; " + a
	}
	im.Todo("haresources", line, fix,
		"%s becomes 'script: %s', which picket calls with the same arguments as Heartbeat did", printable(script), printable(path))
	return resource{Resource: convert.Script(path, state.StyleHeartbeat, args)}
}

// killNFSScript is a script that most instructions for NFS on DRBD have. It runs 'killall -9 nfsd', whatever the action
// is.
const killNFSScript = "killnfsd"

// nfsServers are the names that distributions have for the service of the NFS server.
var nfsServers = []string{"nfs", "nfs-kernel-server", "nfs-server", "nfsserver"}

// omitUnusableScript inspects a script, and reports whether it has to be left out. A script that does the same for each action
// must not be asked for its status, which picket does every few seconds.
func (im *importer) omitUnusableScript(line int, script string) (resource, bool) {
	text, exists := im.files.Scripts[script]
	h := scriptUsable
	if exists {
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
		note := im.Lost
		if script == killNFSScript && im.servesNFS {
			note, fix = im.Todo, "no replacement is needed, because picket stops the group's NFS server and kills any "+
				"processes that remain"
		}
		note("haresources", line, fix,
			"%s was not imported, because it ignores its action argument and would do its work each time picket checks "+
				"its status, every few seconds", printable(script))
		why := printable(script) + " was not imported, because it ignores its action argument"
		return resource{Resource: convert.Omitted(why)}, true
	case scriptLacksStatus:
		im.Todo("haresources", line,
			"add a 'status' action that prints 'running' or 'stopped', or replace the script with filesystem and "+
				"systemd resources, which picket can monitor",
			"%s has no working 'status' action, so picket can only monitor the processes that it starts; if it starts "+
				"none, the start may be treated as failed, and its mounts and settings are not monitored", printable(script))
	}
	return resource{}, false
}

// scriptBehavior is what the text of a script says of its actions.
type scriptBehavior int

const (
	scriptUsable        scriptBehavior = iota // nothing speaks against it
	scriptLacksStatus                         // it has start and stop, and no status
	scriptIgnoresAction                       // it does the same for each action
)

var (
	shellComment   = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	readsArguments = regexp.MustCompile(`\$[1-9@*#]|\$\{[1-9@*#]|(?i:argv)|\bshift\b|\bgetopts?\b`)
	delegates      = regexp.MustCompile(`(?m)^\s*(\.|source|exec)\s|\$[@*]|["'=\s]\$\{?[1-9]\}?["']?\s*([;&|]|$)`)
	shellFuncs     = regexp.MustCompile(`(?m)^\s*(\.|source)\s+\S*shellfuncs\b`) // Heartbeat's library answers no action
	mentionsStart  = regexp.MustCompile(`\bstart\b`)
	mentionsStatus = regexp.MustCompile(`(?i)status|monitor`)
	emptyStatus    = regexp.MustCompile(`(?s)\bstatus["']?\)\s*(exit\s+\d+|true|:|return\s+\d+)?\s*;;`)
)

// classifyScript looks through a shell script. It counts against a script only what leaves no doubt.
func classifyScript(text string) scriptBehavior {
	if len(text) == 0 || strings.ContainsRune(text, 0) {
		return scriptUsable // nothing to read, or a program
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
