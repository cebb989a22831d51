// Package heartbeat converts the configuration of a Linux-HA Heartbeat cluster into a picket cluster
// configuration.
//
// It reads ha.cf, haresources and authkeys from Heartbeat 1 to 3 in haresources mode. The result also reports
// what was unsafe, what has no equivalent in picket, and how to migrate. The package performs no I/O: the
// caller supplies the contents of the files.
package heartbeat

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/internal/words"
	"github.com/picket-ha/picket/internal/plaintext"
)

// Limits on the input. Heartbeat itself supports 100 nodes, of which two can share resources.
const (
	MaxFile            = 1 << 20 // maximum size of one file in bytes
	maxNodes           = state.MaxNodes
	maxGroups          = 256
	maxGroupResources  = 64   // maximum number of resources on one line
	maxConfigWords     = 8192 // maximum number of directives and values in ha.cf
	maxListedResources = 4096 // maximum for all lines; duplicates and MailTo do not become resources
)

// Files holds the contents of the files in /etc/ha.d. A nil slice means that the file does not exist.
type Files struct {
	HACF, Resources, Authkeys []byte
	// OpenCF and OpenKeys are true if users other than the owner can read ha.cf and authkeys, respectively.
	OpenCF, OpenKeys bool
	// Scripts maps the names of the files in resource.d to their contents. If it is nil, the directory was not
	// available, and the importer assumes that it contains the standard scripts.
	Scripts map[string][]byte
}

// Options supplies values that the files do not specify.
type Options struct {
	// Cluster is the name of the cluster. If it is "", the name is taken from ha.cf.
	Cluster string
	// Interface is the default network interface of virtual IPs, and Bits is the default prefix length of IPv4
	// ones. Heartbeat looked up missing values in the node's routing table.
	Interface string
	Bits      int
}

// PacemakerError is returned if Pacemaker manages the resources instead of haresources. Line is the line of
// ha.cf that enables Pacemaker.
type PacemakerError struct{ Line int }

// Error returns a message with the location and the remedy.
func (e PacemakerError) Error() string {
	return fmt.Sprintf("ha.cf:%d: Pacemaker (crm) manages this cluster, so its resources are in the CIB and not in "+
		"haresources; %s",
		e.Line, importCIBRemedy)
}

// importCIBRemedy explains how to import the Pacemaker configuration instead. It offers to import a copy of the
// CIB because a machine that runs Heartbeat 2 may be too old to run picket.
const importCIBRemedy = "run 'cibadmin -Q | picket import pacemaker -' on one of the nodes, or run 'picket import pacemaker' " +
	"on a copy of /var/lib/heartbeat/crm/cib.xml"

func printable(s string) string { return convert.Printable(s) }

// fileSyntax is the syntax of Heartbeat's files. Only the command of a respawn directive can use shell variables.
var fileSyntax = convert.Syntax{
	StripComment: withoutComment,
	Owns: func(e plaintext.Expression) bool {
		return strings.HasPrefix(strings.TrimSpace(e.Before), "respawn") && e.ShellVariable() != ""
	},
}

// importer holds the state of one import.
type importer struct {
	convert.Log
	files    Files
	opts     Options
	cf       haConfig
	groups   []*group
	mailOnly []*group // lines whose only resources are MailTo
	alerts   []convert.Mail

	servesNFS bool // the line being parsed starts an NFS server
}

// Import converts a Heartbeat configuration. A non-nil error is either a [convert.Errors] or a
// [PacemakerError]. Import never panics, and neither findings nor errors contain a key or a password from the
// files.
func Import(f Files, o Options) (convert.Result, error) {
	im := &importer{files: f, opts: o, Log: convert.Log{Files: []string{"ha.cf", "haresources", "authkeys"}}}
	im.cf.lastSettings = map[string]directiveOccurrence{}
	for _, x := range []struct {
		name string
		text []byte
	}{{"ha.cf", f.HACF}, {"haresources", f.Resources}, {"authkeys", f.Authkeys}} {
		if len(x.text) > MaxFile {
			im.FailOversized(x.name, 0, "check that it is the right file, or remove its comments", "the file is larger than %d bytes", MaxFile)
		}
	}
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.CheckFinished("authkeys", f.Authkeys, fileSyntax)
	const dirRemedy = "specify the directory that contains it, usually /etc/ha.d"
	if f.HACF == nil {
		im.Fail("ha.cf", 0, dirRemedy, "the file does not exist")
	} else if im.parseHAConfig(); im.cf.crmLine > 0 {
		return convert.Result{}, PacemakerError{im.cf.crmLine}
	}
	if f.Resources == nil {
		im.Fail("haresources", 0, dirRemedy+"; if Pacemaker manages the resources, "+importCIBRemedy, "the file does not exist")
		return convert.Result{}, im.Errors()
	}
	if im.nameNodes(); len(im.cf.nodes) == 0 || im.IsOversized() {
		return convert.Result{}, im.Errors() // without nodes, every line of haresources would be an error
	}
	im.parseHAResources()
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.buildGroupsFromLines()
	im.selectPingNodes()
	im.auditAuthkeys()
	im.audit()
	return im.buildResult(), nil
}

// clusterName returns the name of the cluster in the generated configuration.
func (im *importer) clusterName() string { return convert.ClusterName(im.opts.Cluster, im.cf.cluster) }

// This file guarantees that nothing in the source is ignored silently. The values of a directive and the arguments of a
// resource are a words.List. Code that translates or reports a value takes it, and whatever is left is reported here.

const reviewRemedy = "check that the cluster configuration does what you intend"

// reportUnused reports the values of a directive in ha.cf that were not taken.
func (im *importer) reportUnused(line int, key string, values *words.List) {
	switch unused := values.Unused(); {
	case len(unused) == 0:
	case slices.Contains([]string{"respawn", "failfast", "stonith", "stonith_host"}, key): // the values may be passwords
		im.NoteDropped("ha.cf", line, reviewRemedy, "the remaining arguments of this %s line (%d in total) were not imported", key, len(unused))
	default:
		im.NoteDropped("ha.cf", line, reviewRemedy, "'%s' in %s is invalid or has no effect, and was not imported",
			printable(strings.Join(unused, " ")), key)
	}
}

// reportUnusedArguments reports the arguments of a resource in haresources that were not taken.
func (im *importer) reportUnusedArguments(line int, resource string, args *words.List) {
	if unused := args.Unused(); len(unused) > 0 {
		im.NoteDropped("haresources", line, "", "'%s' in %s has no equivalent in picket, and was not imported",
			printable(strings.Join(unused, " ")), printable(resource))
	}
}

// lastWins lists the directives with a single value that is imported. A later occurrence replaces an earlier one.
var lastWins = []string{"deadtime", "initdead", "auto_failback", "nice_failback", "watchdog", "cluster"}

// directiveOccurrence is one occurrence of a directive in lastWins.
type directiveOccurrence struct {
	line int
	text string
}

// recordLastWinsDirective records an occurrence of a directive in lastWins, and reports the one that it replaces.
func (im *importer) recordLastWinsDirective(line int, key string, values []string) {
	s := directiveOccurrence{line, key + " " + strings.Join(values, " ")}
	if key == "nice_failback" {
		key = "auto_failback"
	}
	if earlier, ok := im.cf.lastSettings[key]; ok && earlier.text != s.text {
		im.NoteDropped("ha.cf", earlier.line, "", "%s is overridden by line %d", printable(earlier.text), line)
	}
	im.cf.lastSettings[key] = s
}

// withoutComment removes a comment, which begins with '#' anywhere in a line.
func withoutComment(line string) string {
	text, _, _ := strings.Cut(line, "#")
	return strings.TrimRight(text, " \t\r\f\v")
}

// firstInvalidRune returns, in the form U+XXXX, the first character of s that cannot occur in a name, address
// or path in Heartbeat's files. It returns "" if there is none.
func firstInvalidRune(s string) string {
	for _, r := range s {
		if r < ' ' || r > '~' {
			return fmt.Sprintf("U+%04X", r)
		}
	}
	return ""
}

// minKeyLength is the length in bytes below which a shared key is considered guessable. A 16-byte password has
// at best about 50 bits of entropy.
const minKeyLength = 16

// auditAuthkeys reports weaknesses in the authkeys file. Nothing in the file is imported, because picket
// generates its own keys and certificates. No finding contains a key.
func (im *importer) auditAuthkeys() {
	if im.files.Authkeys == nil {
		im.NoteUnsafe("authkeys", 0, "",
			"the file is missing, so this directory is incomplete: Heartbeat does not start without it")
		return
	}
	if im.files.OpenKeys {
		im.NoteUnsafe("authkeys", 0, "", "the file is readable by users other than its owner, and anyone who has the key "+
			"can impersonate a node")
	}
	type key struct {
		line   int
		method string
		length int
	}
	found, activeKey := map[int]key{}, 0
	for i, raw := range strings.Split(plaintext.Decode(im.files.Authkeys), "\n") {
		words := strings.Fields(withoutComment(raw))
		if len(words) == 0 {
			continue
		}
		if words[0] == "auth" && len(words) >= 2 {
			activeKey, _ = strconv.Atoi(words[1])
			continue
		}
		n, err := strconv.Atoi(words[0])
		if err != nil || n < 1 || n > 15 || len(words) < 2 {
			im.NoteDropped("authkeys", i+1, "",
				"this line was ignored, because it is neither 'auth NUMBER' nor 'NUMBER METHOD KEY' "+
					"with a number from 1 to 15")
			continue
		}
		k := key{line: i + 1, method: strings.ToLower(words[1])}
		if len(words) > 2 {
			k.length = len(words[2])
		}
		found[n] = k
	}
	k, ok := found[activeKey]
	if !ok {
		im.NoteUnsafe("authkeys", 0, "", "the key number in the 'auth' line is not defined, so Heartbeat does not start "+
			"with this file")
		return
	}
	switch {
	case k.method == "crc":
		im.NoteUnsafe("authkeys", k.line, "",
			"the crc method provides no authentication, so any host on the network could impersonate a node and take "+
				"over the service")
	case k.method == "md5":
		im.NoteUnsafe("authkeys", k.line, "", "the md5 method is no longer considered secure")
	case k.method != "sha1":
		im.NoteDropped("authkeys", k.line, "", "the authentication method is not sha1, md5 or crc")
	}
	if k.method != "crc" && k.length < minKeyLength {
		im.NoteUnsafe("authkeys", k.line, "",
			"the key is shorter than %d characters, so it can be guessed from one captured packet", minKeyLength)
	}
	im.NoteDropped("authkeys", k.line, "",
		"the keys are not imported: 'picket init' generates new keys, nodes receive them when they join, and 'picket "+
			"key rotate' replaces them")
}
