package clusterfile

import (
	"strings"

	"github.com/picket-ha/picket/internal/display"
)

// Clip prepares text from the file for use in a message.
func Clip(s string) string {
	return display.Printable(display.Truncate(strings.NewReplacer("\t", " ", "\n", "?").Replace(s), 60))
}
