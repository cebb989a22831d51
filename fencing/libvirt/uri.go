package libvirt

import (
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// target is where a URI leads, as virsh -c reads it (libvirt's docs/uri.rst).
type target struct {
	// open is the URI that the libvirt there is asked for, without its transport.
	open      string
	transport string // unix, tcp, tls or ssh
	host      string
	port      string
	// socket is a path on the host that is reached: this one, or the other end of ssh.
	socket string
	// user, key and known belong to ssh: the login there, a private key, and the file of known host keys.
	user, key, known string
	// pki has the certificates of tls in one directory, "" where libvirt looks for them.
	pki string
}

// inputError is what is wrong with a value of the cluster file, and what to write instead.
type inputError struct{ text, fix string }

// uriExample is one that can be copied.
const uriExample = "qemu+tls://hv1.example.com/system"

// verify is why nobody is trusted without a certificate.
const verify = "remove it, because an attacker who impersonates the hypervisor could report a machine as off"

const (
	socketDir     = "/var/run/libvirt/"
	defaultSocket = socketDir + "libvirt-sock"
)

// ports are those that libvirt listens on (remote.rst), and ssh's.
var ports = map[string]string{"tcp": "16509", "tls": "16514", "ssh": "22"}

// transports are the transports as a URI writes them. libssh and libssh2 are other programs for the same.
var transports = map[string]string{
	"unix": "unix", "tcp": "tcp", "tls": "tls", "ssh": "ssh", "libssh": "ssh", "libssh2": "ssh",
}

// parse reads a URI. Warnings name what has no effect here.
func parse(uri string) (t target, warnings []string, wrong *inputError) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme == "" || u.Opaque != "" {
		return t, nil, &inputError{"the value is not a URI", "write it as you would for virsh -c: " + uriExample}
	}
	driver, way, given := strings.Cut(u.Scheme, "+")
	if driver != "qemu" && driver != "test" {
		return t, nil, &inputError{"the driver " + driver + " is not supported, because its 'off' is not known to confirm fencing",
			"write " + uriExample + ", or use a fence agent"}
	}
	switch {
	case !given && u.Host != "":
		way = "tls"
	case !given:
		way = "unix"
	}
	if t.transport = transports[way]; t.transport == "" {
		return t, nil, &inputError{"the transport " + way + " is not supported",
			"use tls, ssh, tcp or unix: " + uriExample}
	}
	t.host, t.port, t.user = u.Hostname(), u.Port(), u.User.Username()
	if t.port == "" {
		t.port = ports[t.transport]
	}
	if _, secret := u.User.Password(); secret {
		return t, nil, &inputError{"the URI contains a password, which is visible to anyone who can read this file",
			"use a key: qemu+ssh://USER@HOST/system?keyfile=/etc/picket/hv1.key"}
	}
	if wrong := t.checkHost(u); wrong != nil {
		return t, nil, wrong
	}
	t.open = driver + "://" + u.Path
	warnings, wrong = t.options(u)
	if wrong == nil && driver == "qemu" && strings.TrimSuffix(u.Path, "/") != "/system" && t.socket == "" {
		wrong = &inputError{"only /system refers to the libvirt instance that all users of the host share",
			"write " + uriExample + ", or specify the socket of another instance: ?socket=/run/user/1000/libvirt/libvirt-sock"}
	}
	if t.socket == "" {
		t.socket = defaultSocket
		if u.Query().Get("mode") == "direct" {
			t.socket = socketDir + "virt" + driver + "d-sock"
		}
	}
	return t, warnings, wrong
}

// checkHost checks the host against the transport.
func (t *target) checkHost(u *url.URL) *inputError {
	switch {
	case t.transport == "unix" && t.host != "":
		return &inputError{"a unix socket is local, but the URI specifies the host " + t.host,
			"write qemu+ssh://" + u.Host + u.Path + ", or omit the host"}
	case t.transport != "unix" && t.host == "":
		return &inputError{"the URI has no host", "write " + uriExample}
	case t.user != "" && t.transport != "ssh":
		return &inputError{"the URI has a user name, which only ssh uses", "remove " + t.user + "@, or use qemu+ssh://"}
	case t.transport != "unix" && !portOK(t.port):
		return &inputError{"port " + t.port + " is invalid", "use a port from 1 to 65535, or omit it"}
	case u.Path == "" || u.Path == "/":
		return &inputError{"the URI has no path after the host", "write " + uriExample}
	}
	return nil
}

func portOK(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

// options reads what stands behind the question mark.
func (t *target) options(u *url.URL) (warnings []string, wrong *inputError) {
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
			t.key, ok, fix = v, path.IsAbs(v) && t.transport == "ssh", "use an absolute path, and only with the ssh transport"
		case "known_hosts":
			t.known, ok, fix = v, path.IsAbs(v) && t.transport == "ssh", "use an absolute path, and only with the ssh transport"
		case "pkipath":
			t.pki, ok, fix = v, path.IsAbs(v) && t.transport == "tls", "use an absolute path, and only with the tls transport"
		case "no_verify":
			ok, fix = v == "0", verify
		case "known_hosts_verify":
			ok, fix = v == "normal", verify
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

// at names the place in messages.
func (t *target) at() string {
	if t.transport == "unix" {
		return t.socket
	}
	return t.host
}
