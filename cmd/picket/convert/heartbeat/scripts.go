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

// advice is what to use in picket instead of a script of Heartbeat's.
var advice = map[string]string{
	"LVM": "for shared disks, use the agent 'ocf: heartbeat:LVM-activate', which ensures that only one node " +
		"activates the volume group",
	"IPsrcaddr": "for an IPv6 address, set 'source: true' instead",
	"OCF":       "alternatively, use the agent directly as 'ocf: heartbeat:NAME' with its 'params'",
}

// shipped reports whether a script is in resource.d. Only those take arguments.
func (im *importer) shipped(script string, args bool) bool {
	if _, ok := im.files.Scripts[script]; ok {
		return true
	}
	return (im.files.Scripts == nil || args) && slices.Contains(shippedScripts, script)
}

// script makes a resource of a script of resource.d, or of an init script.
func (im *importer) script(line int, script string, args []string) resource {
	if script == "" || strings.ContainsRune(script, '/') || strings.HasPrefix(script, ".") {
		im.Fail("haresources", line, "use the name of a script in "+resourceDir+" or "+initDir,
			"%s is not a valid script name", show(script))
		return resource{}
	}
	if script == "drbddisk" && len(args) <= 1 {
		return resource{Resource: im.DRBD("haresources", line, strings.Join(args, ""))}
	}
	shipped := im.shipped(script, len(args) > 0)
	if unit := strings.HasSuffix(script, ".service"); unit && !shipped && len(args) == 0 {
		im.Mapped("haresources", line, "disable the unit so that it does not start at boot",
			"%s is a systemd unit, which Heartbeat could not run, and becomes 'systemd: %s'",
			show(script), show(script))
		return resource{Resource: convert.Unit(script)}
	}
	if shipped || script == killScript {
		if r, out := im.leftOut(line, script); out {
			return r
		}
	}
	if !shipped && len(args) == 0 {
		im.Todo("haresources", line,
			"if the service has a systemd unit, use 'systemd: "+show(script)+".service' instead, and disable it at boot",
			"%s becomes 'script: %s%s', and its 'status' action must return LSB exit codes (0 if running, 3 if stopped)",
			show(script), initDir, show(script))
		return resource{Resource: convert.Script(initDir+script, state.StyleLSB, nil)}
	}
	path := resourceDir + script
	if !shipped && im.files.Scripts != nil {
		path = initDir + script
	}
	fix := "make sure that the script and its dependencies (shellfuncs) are on every node"
	if a := advice[script]; a != "" {
		fix += "; " + a
	}
	im.Todo("haresources", line, fix,
		"%s becomes 'script: %s', which picket calls with the same arguments as Heartbeat did", show(script), show(path))
	return resource{Resource: convert.Script(path, state.StyleHeartbeat, args)}
}

// killScript is a script that most instructions for NFS on DRBD have. It runs 'killall -9 nfsd', whatever the action
// is.
const killScript = "killnfsd"

// nfsServers are the names that distributions have for the service of the NFS server.
var nfsServers = []string{"nfs", "nfs-kernel-server", "nfs-server", "nfsserver"}

// leftOut inspects a script, and reports whether it has to be left out. A script that does the same for each action
// must not be asked for its status, which picket does every few seconds.
func (im *importer) leftOut(line int, script string) (resource, bool) {
	text, there := im.files.Scripts[script]
	h := usable
	if there {
		h = inspect(string(text))
	}
	if script == killScript && h == usable {
		h = ignoresAction
	}
	switch h {
	case ignoresAction:
		fix := "implement start, stop and a read-only status action that prints 'running' or 'stopped', and then add " +
			"it as 'script: " + resourceDir + show(script) + "'"
		if script == killScript {
			fix = "add the NFS server ('systemd: nfs-server.service') to the group after its file system; picket kills " +
				"any processes that remain after a stop"
		}
		note := im.Lost
		if script == killScript && im.servesNFS {
			note, fix = im.Todo, "no replacement is needed, because picket stops the group's NFS server and kills any "+
				"processes that remain"
		}
		note("haresources", line, fix,
			"%s was not imported, because it ignores its action argument and would do its work each time picket checks "+
				"its status, every few seconds", show(script))
		why := show(script) + " was not imported, because it ignores its action argument"
		return resource{Resource: convert.Omitted(why)}, true
	case withoutStatus:
		im.Todo("haresources", line,
			"add a 'status' action that prints 'running' or 'stopped', or replace the script with filesystem and "+
				"systemd resources, which picket can monitor",
			"%s has no working 'status' action, so picket can only monitor the processes that it starts; if it starts "+
				"none, the start may be treated as failed, and its mounts and settings are not monitored", show(script))
	}
	return resource{}, false
}

// behaviour is what the text of a script says of its actions.
type behaviour int

const (
	usable        behaviour = iota // nothing speaks against it
	withoutStatus                  // it has start and stop, and no status
	ignoresAction                  // it does the same for each action
)

var (
	comment     = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	arguments   = regexp.MustCompile(`\$[1-9@*#]|\$\{[1-9@*#]|(?i:argv)|\bshift\b|\bgetopts?\b`)
	delegates   = regexp.MustCompile(`(?m)^\s*(\.|source|exec)\s|\$[@*]|["'=\s]\$\{?[1-9]\}?["']?\s*([;&|]|$)`)
	shellFuncs  = regexp.MustCompile(`(?m)^\s*(\.|source)\s+\S*shellfuncs\b`) // Heartbeat's library answers no action
	knowsStart  = regexp.MustCompile(`\bstart\b`)
	knowsStatus = regexp.MustCompile(`(?i)status|monitor`)
	emptyStatus = regexp.MustCompile(`(?s)\bstatus["']?\)\s*(exit\s+\d+|true|:|return\s+\d+)?\s*;;`)
)

// inspect looks through a shell script. It counts against a script only what leaves no doubt.
func inspect(text string) behaviour {
	if len(text) == 0 || strings.ContainsRune(text, 0) {
		return usable // nothing to read, or a program
	}
	text = comment.ReplaceAllString(text, "")
	own := shellFuncs.ReplaceAllString(text, "")
	switch {
	case strings.TrimSpace(text) == "":
		return usable
	case !arguments.MatchString(text) && !delegates.MatchString(text):
		return ignoresAction
	case knowsStart.MatchString(text) && !knowsStatus.MatchString(text) && !delegates.MatchString(own), emptyStatus.MatchString(text):
		return withoutStatus
	}
	return usable
}
