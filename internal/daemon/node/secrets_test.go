//go:build integration

package node

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// checkNoSecretsLeaked checks that the BMC password and the secrets of join tokens appear in no file, log or
// API response. Only the password file and the response that creates a token may contain them.
func (tc *testCluster) checkNoSecretsLeaked() {
	t := tc.t
	t.Helper()
	m := tc.follower()
	a := m.mustOperate(control.Operation{Kind: "token-create"})
	tc.waitForSameState()
	canaries := map[string][]byte{"the BMC password": []byte(bmcSecret)}
	var tok pki.Token
	for i, text := range append(tc.tokens, a.Token) { // the used tokens and an unused one
		var err error
		if tok, err = pki.ParseToken(text); err != nil {
			t.Fatal(err)
		}
		canaries[fmt.Sprintf("join token %d", i)] = []byte(strings.Split(text, ".")[1])
		canaries[fmt.Sprintf("the secret of join token %d", i)] = tok.Secret
		canaries[fmt.Sprintf("the secret of join token %d in base64", i)] = []byte(base64.StdEncoding.EncodeToString(tok.Secret))
	}
	checkData := func(where string, data []byte) {
		for what, c := range canaries {
			if bytes.Contains(data, c) {
				t.Errorf("%s holds %s", where, what)
			}
		}
	}
	canaries["a token's hash"] = []byte(tok.Hash) // Only the Raft log may contain the hash.
	for _, m := range tc.machines {
		checkData("the log of "+m.name, []byte(m.log.String()))
		for _, f := range []func() (any, error){
			func() (any, error) { return m.client.Status(t.Context()) },
			func() (any, error) { return m.client.FenceHistory(t.Context()) },
			func() (any, error) { return m.client.Config(t.Context(), 0) },
			func() (any, error) { return m.client.Why(t.Context(), "web") },
			func() (any, error) { return m.client.Why(t.Context(), m.name) },
			func() (any, error) {
				var list []control.Event
				err := m.runningNode().events.Events(t.Context(), 0, false, func(e control.Event) error { list = append(list, e); return nil })
				return list, err
			},
		} {
			var v any
			eventually(t, waitTimeout, m.name+" answers", func() bool { // A busy test machine causes occasional elections.
				var err error
				v, err = f()
				return err == nil
			})
			text, err := json.Marshal(v)
			if err != nil {
				t.Error(err)
			}
			checkData("an answer of "+m.name, text)
		}
	}
	delete(canaries, "a token's hash")
	raft := false
	for _, m := range tc.machines {
		for _, dir := range []string{m.rootDir(), m.runDir} {
			err := filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() || p == m.passwordFile {
					return err
				}
				data, err := os.ReadFile(p)
				if errors.Is(err, fs.ErrNotExist) { // The node has renamed a temporary file.
					return nil
				}
				if err != nil {
					return err
				}
				raft = raft || bytes.Contains(data, []byte(tok.Hash))
				checkData(p, data)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
	if !raft {
		t.Error("the Raft store does not contain the token's hash, so this test is searching the wrong files")
	}
}
