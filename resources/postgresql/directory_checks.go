package postgresql

import (
	"errors"
	"fmt"
	"io/fs"
	"os/user"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// The server checks its directories only when it starts, so a mistake would otherwise stay hidden until a restart.

// debianSocketDir matches the socket directories that pg_ctlcluster creates.
var debianSocketDir = lazyregexp.New(`^(/var)?/run/postgresql(/[\w.-]*)?$`)

// isOtherUser reports whether uid certainly does not belong to the user postgres.
func isOtherUser(uid uint32) bool {
	u, err := user.Lookup("postgres")
	return err == nil && parseInt(u.Uid) != int64(uid)
}

// dataDirProblem returns the reason why the server would refuse its data directory, or "".
func (s *diskState) dataDirProblem() string {
	var st unix.Stat_t
	switch {
	case unix.Stat(s.dataDir, &st) != nil:
	case isOtherUser(st.Uid):
		return "the data directory and its files must belong to the user postgres (run: chown -R postgres " + s.dataDir + "/)"
	case st.Mode&0o027 != 0:
		return fmt.Sprintf("the data directory has mode %04o, but needs 0700 or 0750 (run: chmod go= %s)", st.Mode&0o777, s.dataDir)
	}
	return ""
}

// socketDirProblem returns the reason why the server could not create its sockets in a list of directories, or "".
func (s *diskState) socketDirProblem(list string) string {
	for i, dir := range strings.Split(list, ",") {
		dir = strings.Trim(dir, ` "`)
		// On a node without a database, the directory may still be created together with it. @ begins an abstract socket.
		if dir == "" || dir[0] == '@' || s.control.system == "" {
			continue
		}
		var st unix.Stat_t
		switch err := unix.Stat(resolvePath(s.dataDir, dir), &st); {
		case errors.Is(err, fs.ErrNotExist) && !(s.debian && i == 0 && debianSocketDir.MatchString(dir)):
			return "unix_socket_directories names " + dir + ", which does not exist"
		case err == nil && st.Mode&0o022 == 0 && isOtherUser(st.Uid):
			return "unix_socket_directories names " + dir + ", to which the user postgres cannot write"
		}
	}
	return ""
}

// checkDataDirLocation fails if picket must not create the data directory or hand it to the user postgres, because that user
// has chosen a location in postgresql.conf to which it has no access.
func (s *diskState) checkDataDirLocation() error {
	if s.DataDir != "" || s.files.last("data_directory").name == "" || s.dataDir == s.rec.DataDir {
		return nil
	}
	var st unix.Stat_t
	for dir := s.dataDir; dir != "/"; dir = filepath.Dir(dir) {
		if unix.Stat(dir, &st) == nil && !isOtherUser(st.Uid) {
			return nil
		}
	}
	return fmt.Errorf("%s does not belong to the user postgres; if it is the right data directory, run: install -d -m 700 -o postgres -g postgres %[1]s", s.dataDir)
}
