package control

import (
	"context"
	"errors"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"
)

// InGroup reports whether the named user belongs to a Unix group, according to this machine's user database. An
// error means that the database did not respond. If a directory service responds that the user does not exist,
// InGroup trusts it and returns false.
func InGroup(ctx context.Context, name, group string) (bool, error) {
	gid, groupErr := groupID(group)
	want := strconv.Itoa(gid)
	if u, err := user.Lookup(name); err == nil && groupErr == nil {
		if list, err := u.GroupIds(); err == nil && slices.Contains(list, want) {
			return true, nil
		}
	}
	// id(1) queries the user's groups, as a login does. getent would query the group's members, which a
	// directory service need not list.
	ctx, cancel := context.WithTimeout(ctx, getentTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "id", "-G", "--", name)
	c.WaitDelay = time.Second
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 { // the user does not exist
		return false, nil
	}
	return err == nil && groupErr == nil && slices.Contains(strings.Fields(string(out)), want), err
}
