package view

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

const (
	// drainsWithin limits the wait for a standby, which passes the request to a leader that may be dead.
	drainsWithin = 3 * time.Second

	mostHosts = 5 // that are described one by one
)

// readDrains returns how far the drains of hosts have come. Without a reply it returns nothing, and no host is called
// safe to stop: the caller may lack the right.
func readDrains(ctx context.Context, c *client.Client, match string) []api.HostDrain {
	ctx, cancel := context.WithTimeout(ctx, drainsWithin)
	defer cancel()
	var list api.List[api.HostDrain]
	if err := c.Get(ctx, api.DrainsPath, client.Query(map[string]string{"match": match}), &list); err != nil {
		return nil
	}
	return list.Items
}

// readDrains sends no request while no override takes an endpoint out.
func (o *Overview) readDrains(ctx context.Context, c *client.Client) {
	if slices.ContainsFunc(o.Overrides.Items, func(x api.ListedOverride) bool { return x.TakesOut() && !x.Gone }) {
		o.Drains = readDrains(ctx, c, "")
	}
}

// writeDrains writes a line for each host. Those that cannot be stopped come first, so that the limit does not hide them.
func writeDrains(b *strings.Builder, drains []api.HostDrain, screen Screen, hints Hints) {
	drains = slices.SortedStableFunc(slices.Values(drains), func(x, y api.HostDrain) int {
		return rota.OneIf(x.Safe) - rota.OneIf(y.Safe)
	})
	for _, d := range drains[:min(len(drains), mostHosts)] {
		b.WriteString(screen.Paragraph("", d.Statement(d.Host, time.UTC)+humanize.InBrackets(d.Remark())))
	}
	if more := len(drains) - mostHosts; more > 0 {
		fmt.Fprintf(b, "%s taken out: `%s` says whether a host is safe to stop\n",
			humanize.Counted(more, "more host", "is", "are"), hints.Command("rota status HOST"))
	}
}
