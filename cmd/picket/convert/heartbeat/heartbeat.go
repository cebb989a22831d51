// Package heartbeat reads the configuration of a Linux-HA Heartbeat cluster (ha.cf, haresources, authkeys; Heartbeat 1
// to 3 in haresources mode) and says it as a cluster file, with findings on what was unsafe there and on what has no
// counterpart, and with what is to be done next. It is pure: it is given the texts of the files and touches nothing.
package heartbeat

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// Bounds on what is read. Heartbeat itself knows 100 nodes and two that share resources.
const (
	MaxFile           = 1 << 20 // bytes of one file
	maxNodes          = state.MaxNodes
	maxGroups         = 256
	maxGroupResources = 64 // resources of one line
)

// Files are the texts of the directory /etc/ha.d. A nil text is a file that is not there.
type Files struct {
	HACF, Resources, Authkeys []byte
	// OpenCF and OpenKeys report that somebody but the owner can read ha.cf and authkeys.
	OpenCF, OpenKeys bool
	// Scripts are the files of the sub-directory resource.d by their names, nil where there is none: Heartbeat's own are
	// then taken to be there.
	Scripts map[string][]byte
}

// Options are what the files do not say.
type Options struct {
	// Cluster is the name of the cluster. If it is "", the name is taken from ha.cf.
	Cluster string
	// Interface and Bits are the NIC and the prefix length of IPv4 service addresses that have none: Heartbeat took them
	// from the routing table of the machine.
	Interface string
	Bits      int
}

// PacemakerError says that Pacemaker has the resources, and not haresources.
type PacemakerError struct{ Line int }

// Error is a sentence with the place and the way out.
func (e PacemakerError) Error() string {
	return fmt.Sprintf("ha.cf:%d: Pacemaker (crm) manages this cluster, so its resources are in the CIB and not in "+
		"haresources; %s",
		e.Line, importCIBRemedy)
}

// importCIBRemedy is the way to the import from Pacemaker. A machine of Heartbeat 2's time may be too old for picket.
const importCIBRemedy = "run 'cibadmin -Q | picket import pacemaker -' on one of the nodes, or run 'picket import pacemaker' " +
	"on a copy of /var/lib/heartbeat/crm/cib.xml"

func printable(s string) string { return convert.Printable(s) }

// importer is the state of an import.
type importer struct {
	convert.Log
	files    Files
	opts     Options
	cf       haConfig
	groups   []*group
	mailOnly []*group // lines of nothing but MailTo
	alerts   []convert.Mail

	servesNFS bool // the line that is being read starts an NFS server
}

// Import reads the files. The error is convert.Errors, or a PacemakerError. It never panics, and neither findings nor
// errors hold a key or a password of the files.
func Import(f Files, o Options) (convert.Result, error) {
	im := &importer{files: f, opts: o, Log: convert.Log{Files: []string{"ha.cf", "haresources", "authkeys"}}}
	im.cf.lastSettings = map[string]directiveOccurrence{}
	for _, x := range []struct {
		name string
		text []byte
	}{{"ha.cf", f.HACF}, {"haresources", f.Resources}, {"authkeys", f.Authkeys}} {
		if len(x.text) > MaxFile {
			im.Fail(x.name, 0, "", "the file is larger than %d bytes", MaxFile)
		}
	}
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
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
	if im.nameNodes(); len(im.cf.nodes) == 0 {
		return convert.Result{}, im.Errors() // else every line of haresources would be at fault
	}
	im.parseHAResources()
	if im.Failed() {
		return convert.Result{}, im.Errors()
	}
	im.resolveGroups()
	im.selectPingNodes()
	im.auditAuthkeys()
	im.audit()
	return im.buildResult(), nil
}

// clusterName is what the cluster file begins with.
func (im *importer) clusterName() string { return convert.ClusterName(im.opts.Cluster, im.cf.cluster) }
