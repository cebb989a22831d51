package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/picket-ha/picket/consensus/reason"
)

// pg_rewind and pg_basebackup replace every file in the data directory with the primary's, including the node's own
// configuration and certificates. Those are therefore saved beforehand and put back afterward.

// savedFilesName, in picketDir, holds the saved files while unfinishedFile exists.
const savedFilesName = "picket-saved-files.json"

// savedFile is a regular file, or a symbolic link if Target is set.
type savedFile struct {
	Content []byte `json:"content,omitempty"`
	Target  string `json:"target,omitempty"`
}

// localFiles lists the node's configuration files that are inside the data directory, relative to it.
func (s *diskState) localFiles() (names []string) {
	for _, pattern := range []string{"*.conf", "*.crt", "*.key", "*.pem", "*.crl"} {
		found, _ := fs.Glob(os.DirFS(s.dataDir), pattern) // The patterns are valid.
		names = append(names, found...)
	}
	paths := slices.Clone(s.files.paths)
	for _, name := range []string{"hba_file", "ident_file", "hosts_file", "ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "krb_server_keyfile"} {
		paths = append(paths, resolvePath(s.dataDir, s.localSettings[name]))
	}
	for _, path := range paths {
		dir, _ := filepath.EvalSymlinks(filepath.Dir(path))
		if name, ok := strings.CutPrefix(filepath.Join(dir, filepath.Base(path)), s.dataDir+"/"); ok && exists(path) {
			names = append(names, name)
		}
	}
	return names
}

// saveLocalFiles saves the files of localFiles, unless an interrupted resynchronization has already done so.
func (s *diskState) saveLocalFiles() error {
	if err := s.makePicketDir(); err != nil || s.hasUnfinishedResync() {
		return err
	}
	s.readSettings()
	files := map[string]savedFile{}
	for _, name := range s.localFiles() {
		if target, err := os.Readlink(filepath.Join(s.dataDir, name)); err == nil {
			files[name] = savedFile{Target: target}
			continue
		}
		text, err := readFileIn(s.dataDir, name)
		if err != nil {
			return err
		}
		// A node on which ALTER SYSTEM was never used is better served by the primary's settings.
		if name != autoConfFile || len(settings{}.addFromText(text)) > 0 {
			files[name] = savedFile{Content: []byte(text)}
		}
	}
	b, err := json.Marshal(files)
	if err == nil {
		_, err = writeFileIn(s.picketDir, savedFilesName, string(b), 0o600)
	}
	return err
}

// restoreLocalFiles puts the saved files back into the data directory.
func (s *diskState) restoreLocalFiles() error {
	text, err := readFileIn(s.picketDir, savedFilesName)
	if err != nil || text == "" {
		return err
	}
	files, err := decodeJSON[map[string]savedFile]([]byte(text))
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(s.dataDir)
	if err != nil {
		return err
	}
	defer root.Close()
	// The user postgres controls both the saved files and the path of the directory.
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if isOtherUser(owner.Uid) {
		return fmt.Errorf("%s does not belong to the user postgres", s.dataDir)
	}
	for name, f := range files {
		if err := f.restore(root, name, int(owner.Uid), int(owner.Gid)); err != nil {
			return err
		}
	}
	return nil
}

// restore durably creates the file and its parent directories below root.
func (f savedFile) restore(root *os.Root, name string, uid, gid int) error {
	name = filepath.Clean(name)
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%s is outside the data directory", name)
	}
	if err := root.RemoveAll(name); err != nil {
		return err
	}
	err := root.MkdirAll(filepath.Dir(name), 0o700)
	if err == nil && f.Target != "" {
		err, name = root.Symlink(f.Target, name), filepath.Dir(name)
	} else if err == nil {
		err = root.WriteFile(name, f.Content, 0o600)
	}
	for last := false; err == nil && !last; name, last = filepath.Dir(name), name == "." {
		var file *os.File
		if file, err = root.Open(name); err == nil {
			err = errors.Join(file.Chown(uid, gid), file.Sync(), file.Close())
		}
	}
	return err
}

// savedLogsName, in picketDir, is the server's log directory during a resynchronization. After a failover, the old primary's
// log holds the cause.
const savedLogsName = "picket-saved-logs"

// innerLogDir returns the server's log directory if it is a subdirectory of the data directory, and otherwise "".
func (s *diskState) innerLogDir() string {
	if dir := resolvePath(s.dataDir, cmp.Or(s.localSettings["log_directory"], "log")); strings.HasPrefix(dir, s.dataDir+"/") {
		return dir
	}
	return ""
}

func (m *resyncJob) saveServerLogs(ctx context.Context) {
	if saved := filepath.Join(m.picketDir, savedLogsName); !exists(saved) {
		m.moveServerLogs(ctx, m.innerLogDir(), saved)
	}
}

// restoreServerLogs replaces the logs that were copied from the primary with this node's own.
func (m *resyncJob) restoreServerLogs(ctx context.Context) {
	m.readSettings()
	m.moveServerLogs(ctx, filepath.Join(m.picketDir, savedLogsName), m.innerLogDir())
}

// moveServerLogs only logs a failure, because the replica matters more than its logs.
func (m *resyncJob) moveServerLogs(ctx context.Context, from, to string) {
	if !exists(from) || to == "" {
		return
	}
	if err := m.runScript(ctx, `rm -rf "$2"; mkdir -p "${2%/*}"; mv -T "$1" "$2"`, from, to); err != nil {
		m.node.Log.Warn("failed to keep the server's logs", "code", reason.ReplicaActionFailed, "resource", m.id, "err", err)
	}
}
