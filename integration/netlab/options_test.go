package netlab

import (
	"os"
	"strings"
	"testing"
)

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{Nodes: []string{"node1", "node1"}}, "two nodes"},
		{Options{Nodes: []string{"a-name-too-long"}}, "not a node name"},
		{Options{Nodes: []string{"client"}}, "not a node name"},
		{Options{Nodes: strings.Fields("a b c d e f g h i j")}, "at most 9"},
		{Options{Witness: "node7"}, "witness"},
	} {
		if _, err := Start(t.Context(), c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.o, err)
		}
	}
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/precious", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), Options{Dir: dir}); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("a directory with something in it: %v", err)
	}
	if err := Remove(dir); err == nil {
		t.Error("Remove cleared a directory that is no lab's")
	}
}
