package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Without cgo, os/user reads only /etc/passwd and /etc/group, so it does not find the users and groups of a
// directory service. The lookups in this file fall back to getent(1) and id(1), which follow nsswitch.conf as
// the C library does.

// getentTimeout bounds a query to a directory service.
const getentTimeout = 2 * time.Second

// userName returns the name of the user with the given ID, or "user" if the ID is unknown.
func userName(uid uint32) string { return cmp.Or(lookUpUserName(uid), "user") }

// lookUpUserName returns the name of the user with the given ID, or "" if the ID is unknown.
func lookUpUserName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	if f := getent("passwd", id); len(f) > 2 && f[2] == id && !strings.ContainsFunc(f[0], unicode.IsControl) {
		return f[0]
	}
	return ""
}

// groupID returns the ID of the named Unix group.
func groupID(name string) (int, error) {
	g, err := user.LookupGroup(name)
	if err == nil {
		return strconv.Atoi(g.Gid)
	}
	if f := getent("group", name); len(f) > 2 && f[0] == name {
		return strconv.Atoi(f[2])
	}
	return 0, fmt.Errorf("unix group %s: %w", name, err)
}

// getent returns the fields of the entry for key in a name service database, or nil if there is none.
func getent(database, key string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "getent", database, "--", key)
	c.WaitDelay = time.Second
	out, err := c.Output()
	if err != nil {
		return nil
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.Split(line, ":")
}

// IsUserInGroup reports whether the named user belongs to a Unix group, according to this machine's user database. An
// error means that the database did not respond. If a directory service responds that the user does not exist,
// IsUserInGroup trusts it and returns false.
func IsUserInGroup(ctx context.Context, name, group string) (bool, error) {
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
