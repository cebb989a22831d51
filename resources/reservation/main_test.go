package reservation

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestMain runs the tests, unless PICKET_TAKE holds an epoch and the device numbers of a disk's paths, as in "7
// 8:0 8:16". In that case it takes that real disk instead. The virtual machines of integration/vmlab run the
// test binary this way.
func TestMain(m *testing.M) {
	words := strings.Fields(os.Getenv("PICKET_TAKE"))
	if len(words) == 0 {
		os.Exit(m.Run())
	}
	if err := takeRealDisk(words[0], words[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// takeRealDisk takes a disk for an epoch through the paths with the given device numbers.
func takeRealDisk(epoch string, numbers []string) error {
	e, err := strconv.ParseUint(epoch, 10, 64)
	if err != nil {
		return err
	}
	multipath := Disk{Name: "disk"}
	for _, number := range numbers {
		disks, err := FindDisks("", number)
		if err != nil {
			return err
		}
		multipath.Paths = append(multipath.Paths, disks[0].Paths...)
	}
	h := &Hold{
		Key:  KeyOf(ids.Epoch(e)),
		Log:  slog.New(slog.NewTextHandler(os.Stderr, nil)),
		Find: func() ([]Disk, error) { return []Disk{multipath}, nil },
	}
	return h.Take(context.Background())
}
