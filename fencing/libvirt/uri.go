package libvirt

import (
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// target is a connection URI, parsed as virsh -c does (see libvirt's docs/uri.rst).
type target struct {
	// remoteURI is the URI that is passed to the libvirt daemon. It omits the transport and the host.
	remoteURI string
	transport string // unix, tcp, tls or ssh
	host      string
	port      string
	// socket is the path of libvirt's Unix socket, on this host or at the far end of the SSH connection.
	socket string
	// user, keyPath and knownHostsPath are the login name, the private key and the known_hosts file for the ssh
	// transport.
	user, keyPath, knownHostsPath string
	// pkiDir is the directory with the certificates for the tls transport, or "" for libvirt's default
	// locations.
	pkiDir string
}

// inputError describes an invalid value in the cluster configuration and how to correct it.
type inputError struct{ text, fix string }

// uriExample is the sample URI that messages suggest.
const uriExample = "qemu+tls://hv1.example.com/system"

// keepVerificationHint is the hint for URI parameters that would disable verification of the host.
const keepVerificationHint = "remove it, because an attacker who impersonates the hypervisor could report a machine as off"

const (
	socketDir     = "/var/run/libvirt/"
	defaultSocket = socketDir + "libvirt-sock"
)

// defaultPorts holds the default port of each network transport (see libvirt's remote.rst).
var defaultPorts = map[string]string{"tcp": "16509", "tls": "16514", "ssh": "22"}

// transports maps each transport name in a URI to the transport that picket uses. libssh and libssh2 are merely
// other SSH implementations.
var transports = map[string]string{
	"unix": "unix", "tcp": "tcp", "tls": "tls", "ssh": "ssh", "libssh": "ssh", "libssh2": "ssh",
}

// parseURI parses a libvirt connection URI. The warnings name the parameters that have no effect in picket.
func parseURI(uri string) (t target, warnings []string, inputErr *inputError) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme == "" || u.Opaque != "" {
		return t, nil, &inputError{"the value is not a URI", "write it as you would for virsh -c: " + uriExample}
	}
	driver, transport, hasTransport := strings.Cut(u.Scheme, "+")
	if driver != "qemu" && driver != "test" {
		return t, nil, &inputError{"the driver " + driver + " is not supported, because its 'off' is not known to confirm fencing",
			"write " + uriExample + ", or use a fence agent"}
	}
	switch {
	case !hasTransport && u.Host != "":
		transport = "tls"
	case !hasTransport:
		transport = "unix"
	}
	if t.transport = transports[transport]; t.transport == "" {
		return t, nil, &inputError{"the transport " + transport + " is not supported",
			"use tls, ssh, tcp or unix: " + uriExample}
	}
	t.host, t.port, t.user = u.Hostname(), u.Port(), u.User.Username()
	if t.port == "" {
		t.port = defaultPorts[t.transport]
	}
	if _, hasPassword := u.User.Password(); hasPassword {
		return t, nil, &inputError{"the URI contains a password, which is visible to anyone who can read this file",
			"use a key: qemu+ssh://USER@HOST/system?keyfile=/etc/picket/hv1.key"}
	}
	if inputErr := t.checkHost(u); inputErr != nil {
		return t, nil, inputErr
	}
	t.remoteURI = driver + "://" + u.Path
	warnings, inputErr = t.parseQuery(u)
	if inputErr == nil && driver == "qemu" && strings.TrimSuffix(u.Path, "/") != "/system" && t.socket == "" {
		inputErr = &inputError{"only /system refers to the libvirt instance that all users of the host share",
			"write " + uriExample + ", or specify the socket of another instance: ?socket=/run/user/1000/libvirt/libvirt-sock"}
	}
	if t.socket == "" {
		t.socket = defaultSocket
		if u.Query().Get("mode") == "direct" {
			t.socket = socketDir + "virt" + driver + "d-sock"
		}
	}
	return t, warnings, inputErr
}

// checkHost checks that the host, user, port and path are valid for the transport.
func (t *target) checkHost(u *url.URL) *inputError {
	switch {
	case t.transport == "unix" && t.host != "":
		return &inputError{"a unix socket is local, but the URI specifies the host " + t.host,
			"write qemu+ssh://" + u.Host + u.Path + ", or omit the host"}
	case t.transport != "unix" && t.host == "":
		return &inputError{"the URI has no host", "write " + uriExample}
	case t.user != "" && t.transport != "ssh":
		return &inputError{"the URI has a user name, which only ssh uses", "remove " + t.user + "@, or use qemu+ssh://"}
	case t.transport != "unix" && !isValidPort(t.port):
		return &inputError{"port " + t.port + " is invalid", "use a port from 1 to 65535, or omit it"}
	case u.Path == "" || u.Path == "/":
		return &inputError{"the URI has no path after the host", "write " + uriExample}
	}
	return nil
}

func isValidPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

// parseQuery parses the URI's query parameters into t.
func (t *target) parseQuery(u *url.URL) (warnings []string, inputErr *inputError) {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, &inputError{"the parameters after '?' cannot be parsed",
			"write NAME=VALUE, and separate parameters with &"}
	}
	var names []string
	for name := range q {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		v := q.Get(name)
		ok, fix := true, "remove it"
		switch name {
		case "socket":
			t.socket, ok = v, path.IsAbs(v) && (t.transport == "unix" || t.transport == "ssh")
			fix = "use an absolute path, and only with the unix or ssh transport"
		case "keyfile":
			t.keyPath, ok, fix = v, path.IsAbs(v) && t.transport == "ssh", "use an absolute path, and only with the ssh transport"
		case "known_hosts":
			t.knownHostsPath, ok, fix = v, path.IsAbs(v) && t.transport == "ssh", "use an absolute path, and only with the ssh transport"
		case "pkipath":
			t.pkiDir, ok, fix = v, path.IsAbs(v) && t.transport == "tls", "use an absolute path, and only with the tls transport"
		case "no_verify":
			ok, fix = v == "0", keepVerificationHint
		case "known_hosts_verify":
			ok, fix = v == "normal", keepVerificationHint
		case "sshauth":
			ok, fix = slices.Contains(strings.Split(v, ","), "privkey"), "only private key authentication is supported: use keyfile="
		case "mode":
			ok, fix = slices.Contains([]string{"auto", "legacy", "direct"}, v), "use auto, legacy or direct"
		case "command", "netcat", "proxy", "no_tty", "tls_priority":
			warnings = append(warnings, name+" has no effect, because picket connects without running an external program")
		default:
			ok = false
		}
		if !ok {
			return nil, &inputError{"the URI parameter " + name + " is invalid or not supported", fix}
		}
	}
	return warnings, nil
}

// displayAddress returns the host name, or the socket path of a local connection, for use in messages.
func (t *target) displayAddress() string {
	if t.transport == "unix" {
		return t.socket
	}
	return t.host
}
