package captured

import (
	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// Read is the former name of [ExtractConfig].
//
// Deprecated: Use [ExtractConfig] instead.
func Read(text string, name string) (Text, *plaintext.Error) { return ExtractConfig(text, name) }
