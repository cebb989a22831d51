package nfsserver

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/launcher"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// ReadSettings returns the settings of the machine whose files are below root. It returns nil if they cannot be read, for
// example because the server is not installed.
func ReadSettings(ctx context.Context, root string) *Settings {
	failed := false
	get := func(section, key string) string {
		var out, diagnostics strings.Builder
		program := launcher.Program{Path: "/usr/sbin/nfsconf", Args: []string{"nfsconf", "--file", root + "/etc/nfs.conf", "--get", section, key}}
		code, err := launcher.Run(ctx, program, "", &out, &diagnostics)
		failed = failed || err != nil || code > 1 // 1 means that the key is not set.
		return strings.TrimSpace(out.String())
	}
	s := &Settings{
		ClientDir: resolveLinks(root, cmp.Or(get("nfsdcld", "storagedir"), "/var/lib/nfs/nfsdcld")),
		Version3:  !slices.Contains([]string{"0", "f", "false", "n", "no", "off"}, strings.ToLower(get("nfsd", "vers3"))),
		Scope:     readUnitScope(root),
	}
	// nfs-utils 2.6.2 and earlier ignore this key.
	if server, _ := os.ReadFile(root + "/usr/sbin/rpc.nfsd"); s.Scope == "" && bytes.Contains(server, []byte("scope\x00")) {
		s.Scope = get("nfsd", "scope")
	}
	if failed {
		return nil
	}
	return s
}

var (
	startCommand = lazyregexp.New(`(?m)^\s*ExecStart\s*=.*`)
	scopeSetting = lazyregexp.New(`(?:unshare .*hostname|--scope|nfsd.* -S)[ =]+["']?([^\s"';&]+)`)
)

// readUnitScope returns the scope with which a local unit file or drop-in starts the server, or "".
func readUnitScope(root string) (scope string) {
	const unit = "/systemd/system/nfs-server.service"
	files := map[string]string{"": root + "/etc" + unit}
	for _, dir := range []string{"/usr/lib", "/etc"} { // A drop-in replaces an earlier one with the same name.
		found, _ := filepath.Glob(root + dir + unit + ".d/*.conf")
		for _, f := range found {
			files[filepath.Base(f)] = f
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text, _ := os.ReadFile(files[name])
		for _, line := range startCommand.FindAllString(strings.ReplaceAll(string(text), "\\\n", " "), -1) {
			scope = ""
			if m := scopeSetting.FindStringSubmatch(line); m != nil {
				scope = m[1]
			}
		}
	}
	return scope
}

// resolveLinks is like filepath.EvalSymlinks, but also follows a link to a file system that is not mounted on this node.
func resolveLinks(root, dir string) string {
	const maxLinks = 16
	dir = filepath.Join("/", dir)
	for at, links := dir, 0; at != "/" && links < maxLinks; {
		target, err := os.Readlink(root + at)
		if err != nil {
			at = filepath.Dir(at)
			continue
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(at), target)
		}
		dir = filepath.Join(target, strings.TrimPrefix(dir, at))
		at, links = dir, links+1
	}
	return dir
}
