package heartbeat

import (
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/plaintext"
)

// minKeyLength is the length in bytes below which a shared key is considered guessable. A 16-byte password has
// at best about 50 bits of entropy.
const minKeyLength = 16

// auditAuthkeys reports weaknesses in the authkeys file. Nothing in the file is imported, because picket
// generates its own keys and certificates. No finding contains a key.
func (im *importer) auditAuthkeys() {
	if im.files.Authkeys == nil {
		im.NoteUnsafe("authkeys", 0, "",
			"the file is missing, so this directory is incomplete: Heartbeat does not start without it")
		return
	}
	if im.files.OpenKeys {
		im.NoteUnsafe("authkeys", 0, "", "the file is readable by users other than its owner, and anyone who has the key "+
			"can impersonate a node")
	}
	type key struct {
		line   int
		method string
		length int
	}
	found, activeKey := map[int]key{}, 0
	for i, raw := range strings.Split(plaintext.Decode(im.files.Authkeys), "\n") {
		words := strings.Fields(withoutComment(raw))
		if len(words) == 0 {
			continue
		}
		if words[0] == "auth" && len(words) >= 2 {
			activeKey, _ = strconv.Atoi(words[1])
			continue
		}
		n, err := strconv.Atoi(words[0])
		if err != nil || n < 1 || n > 15 || len(words) < 2 {
			im.NoteDropped("authkeys", i+1, "",
				"this line was ignored, because it is neither 'auth NUMBER' nor 'NUMBER METHOD KEY' "+
					"with a number from 1 to 15")
			continue
		}
		k := key{line: i + 1, method: strings.ToLower(words[1])}
		if len(words) > 2 {
			k.length = len(words[2])
		}
		found[n] = k
	}
	k, ok := found[activeKey]
	if !ok {
		im.NoteUnsafe("authkeys", 0, "", "the key number in the 'auth' line is not defined, so Heartbeat does not start "+
			"with this file")
		return
	}
	switch {
	case k.method == "crc":
		im.NoteUnsafe("authkeys", k.line, "",
			"the crc method provides no authentication, so any host on the network could impersonate a node and take "+
				"over the service")
	case k.method == "md5":
		im.NoteUnsafe("authkeys", k.line, "", "the md5 method is no longer considered secure")
	case k.method != "sha1":
		im.NoteDropped("authkeys", k.line, "", "the authentication method is not sha1, md5 or crc")
	}
	if k.method != "crc" && k.length < minKeyLength {
		im.NoteUnsafe("authkeys", k.line, "",
			"the key is shorter than %d characters, so it can be guessed from one captured packet", minKeyLength)
	}
	im.NoteDropped("authkeys", k.line, "",
		"the keys are not imported: 'picket init' generates new keys, nodes receive them when they join, and 'picket "+
			"key rotate' replaces them")
}
