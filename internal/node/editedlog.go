package node

import (
	"cmp"
	"context"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/logging"
)

// fileAuthor is the author of an edit that nobody has reloaded by a command. rota cannot know who has written the file.
const fileAuthor = "file"

// logEdit logs the keys that an edit of the configuration file has changed, if there are any.
func (n *Node) logEdit(ctx context.Context, why string, keys []string) {
	if len(keys) > 0 {
		logging.Change{What: "reload", Author: cmp.Or(api.CallerName(ctx), fileAuthor), Actor: auth.CallerOf(ctx).Actor, Reason: why, Keys: keys}.Log(n.log, nil)
	}
}
