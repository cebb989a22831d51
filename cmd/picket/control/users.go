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

// InGroup reports whether the user database of this machine has a user of that name in a unix group. An error means
// that it did not answer. A directory service that says at once that it knows nobody is taken at its word.
func InGroup(ctx context.Context, name, group string) (bool, error) {
	gid, groupErr := groupID(group)
	want := strconv.Itoa(gid)
	if u, err := user.Lookup(name); err == nil && groupErr == nil {
		if list, err := u.GroupIds(); err == nil && slices.Contains(list, want) {
			return true, nil
		}
	}
	// id(1) asks for the groups of the user, as a login does. getent would ask for the members of the group, which a
	// directory need not tell.
	ctx, cancel := context.WithTimeout(ctx, getentTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "id", "-G", "--", name)
	c.WaitDelay = time.Second
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 { // there is no such user
		return false, nil
	}
	return err == nil && groupErr == nil && slices.Contains(strings.Fields(string(out)), want), err
}
