package view

import (
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// WriteFreeze writes whether the cluster and the node are frozen, by whom and since when.
func WriteFreeze(b *strings.Builder, f *status.FreezeView) {
	emphasize := func(x *rota.Freeze) string { return strings.Replace(x.String(), "frozen", "FROZEN", 1) }
	if f.Cluster != nil {
		fmt.Fprintf(b, "%s\n  answers do not change automatically, even if a check fails, until you run `rota thaw`\n", emphasize(f.Cluster))
	}
	if f.Node != nil {
		fmt.Fprintf(b, "only this node: %s\n  it changes no DNS answer until you run `rota thaw` on this node\n", emphasize(f.Node))
	}
}

// Frozen says what a request has frozen. here: it was only for the node. byFile: the user knows already that the node is frozen.
func Frozen(f status.FreezeView, here, byFile bool) (text string) {
	if !byFile && f.Node != nil {
		text = "this node: FROZEN\n"
	}
	switch {
	case f.Cluster != nil:
		text += fmt.Sprintf("the cluster: FROZEN, event %d\n", f.Event)
	case !here:
		text += "the cluster: NOT REACHED: " + f.Trouble + "\nFreeze the other nodes one by one, or repeat the command when there is a leader.\n"
	}
	return text
}

// Thawed says what a request has thawed, or returns an error for what is still frozen. here: it was only for the node.
func Thawed(f status.FreezeView, here bool) (string, error) {
	switch {
	case f.Node != nil:
		return "", fmt.Errorf("this node is still %s: %s", f.Node, f.Trouble)
	case f.Cluster != nil && !here:
		return "", exitcode.With(exitcode.NoLeader, fmt.Errorf("the cluster is still %s: %s", f.Cluster, f.Trouble))
	case f.Trouble != "":
		return "this node: thawed\nthe cluster: NOT REACHED: " + f.Trouble, nil
	}
	return "thawed", nil
}
