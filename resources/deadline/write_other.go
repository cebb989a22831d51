//go:build !amd64 && !arm64

package deadline

import (
	"time"

	"golang.org/x/sys/unix"
)

func writeOrCancel(at time.Duration, fd int, b []byte, beforeWrite func()) (n int, err error) {
	var t Timer
	defer t.Close()
	err = t.RunBefore(at, func() error {
		beforeWrite()
		n, err = unix.Write(fd, b)
		return err
	})
	return n, err
}

func runOrCancel(at time.Duration, _ InvalidArgument, call func() (uintptr, error)) (n uintptr, err error) {
	var t Timer
	defer t.Close()
	err = t.RunBefore(at, func() error {
		n, err = call()
		return err
	})
	return n, err
}
