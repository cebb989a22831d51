package share

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Address identifies a directory on an NFS or SMB server.
type Address struct {
	smb     bool
	host    string // "" for a share that is already mounted
	port    string
	path    string
	options url.Values
}

// nfsVersions lists the NFS versions to try, in order. Version 4.2 adds nothing that the store needs.
var nfsVersions = []string{"4.1", "3", "4.0"}

var remotePattern = lazyregexp.New(`^(\[[^]]+\]|[\w.-]+)(?::(\d*))?(/.*)?$`)

// Parse parses an address of the form nfs:filer:/export/dir or smb://filer/share/dir, or nfs:/mnt/dir for a
// share that is already mounted.
func Parse(address string) (Address, error) {
	a, err := parse(kit.TrimPasted(address))
	if err != nil {
		return Address{}, fmt.Errorf("invalid share address: %w", err)
	}
	return a, nil
}

func parse(s string) (a Address, err error) {
	if strings.HasPrefix(s, `\\`) || strings.HasPrefix(s, "//") {
		s = "smb:" + s
	}
	scheme, s, _ := strings.Cut(s, ":")
	s, query, _ := strings.Cut(strings.TrimSpace(s), "?")
	form, option := "nfs:filer:/export/dir", "vers"
	switch strings.ToLower(scheme) {
	case "nfs", "nfs4":
	case "smb", "cifs":
		a.smb, s = true, strings.ReplaceAll(s, `\`, "/")
		form, option = "smb://filer/share/dir", "credentials"
	default:
		return a, errors.New("the protocol is neither NFS nor SMB: write nfs:filer:/export/dir or smb://filer/share/dir")
	}
	if a.options, err = kit.ParseOptions(query, option); err != nil {
		return a, err
	}
	if v := a.options.Get("vers"); v != "" && !slices.Contains(append(nfsVersions, "4", "4.2"), v) {
		return a, errors.New("the NFS version is invalid: write vers=3, 4.0, 4.1 or 4.2")
	}
	s = strings.TrimPrefix(s, "//")
	if a.path = s; !strings.HasPrefix(s, "/") {
		m := remotePattern.FindStringSubmatch(s)
		switch {
		case strings.Contains(s, "@") && (m == nil || a.smb && strings.Contains(s, ":")):
			return a, fmt.Errorf("the address must not contain credentials, because status displays it: "+
				"write %s (SMB credentials belong in %s)", form, kit.DefaultCredentialsFile)
		case m == nil, m[3] == "", a.smb && path.Clean(m[3]) == "/":
			return a, fmt.Errorf("a file server and a shared directory are required: write %s", form)
		}
		a.host, a.port, a.path = strings.ToLower(m[1]), m[2], m[3]
		if _, err := netip.ParseAddr(strings.Trim(a.host, "[]")); err != nil && a.host[0] == '[' {
			return a, errors.New("the text in brackets is not an IP address: write an address such as [fd00::5], " +
				"or a host name without brackets")
		}
		if n, err := strconv.ParseUint(a.port, 10, 16); a.port != "" && (err != nil || n == 0) {
			return a, errors.New("the port is not in the range 1 to 65535: omit it to use the default port")
		}
	} else if a.smb {
		return a, fmt.Errorf("an SMB share cannot be given as a mount point, because picket must mount it without caching: write %s", form)
	} else if len(a.options) > 0 {
		return a, fmt.Errorf("a share that is already mounted uses the options of that mount: remove ?%s", option)
	}
	a.path = path.Clean(strings.ReplaceAll(a.path, "%20", " "))
	if !kit.IsPrintable(a.path) || len(a.host+a.path) > 250 || strings.TrimSpace(a.path) != a.path {
		return a, errors.New("the path is too long or contains unprintable characters: retype it, using at most 250 bytes")
	}
	return a, nil
}

// String returns the canonical form of the address.
func (a Address) String() string {
	scheme, server := "nfs:", a.host
	if a.smb {
		scheme = "smb:"
	}
	switch {
	case a.port != "":
		server = "//" + a.host + ":" + a.port
	case a.host != "" && a.smb:
		server = "//" + a.host
	case a.host != "":
		server += ":"
	}
	return scheme + server + a.path + kit.FormatOptions(a.options)
}
