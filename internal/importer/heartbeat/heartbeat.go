// Package heartbeat converts the configuration of a Linux-HA Heartbeat cluster into a picket cluster
// configuration.
//
// It reads ha.cf, haresources and authkeys from Heartbeat 1 to 3 in haresources mode. The result also reports
// what was unsafe, what has no equivalent in picket, and how to migrate. The package performs no I/O: the
// caller supplies the contents of the files.
package heartbeat

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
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
