package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// activeConfig is the configuration in use, with what the node has made from it.
type activeConfig struct {
	cfg        *config.Config
	file       configfile.Current // where cfg and the newest file stand
	publishers []*publish.Publisher
	kubernetes *build.Kubernetes // nil: none
	receivers  []notify.Receiver // who is told what is wrong
	since      time.Time         // when the node began to use cfg
	replaced   chan struct{}     // closed when the tasks of this configuration have to end
}

// forSources returns what package foundservices needs of the configuration.
func (c *activeConfig) forSources() foundservices.Current {
	return foundservices.Current{Config: c.cfg, File: c.file, Kubernetes: c.kubernetes, Publishers: c.publishers}
}

// forDNSWatch returns what package dnswatch needs of the configuration.
func (c *activeConfig) forDNSWatch() dnswatch.Current {
	return dnswatch.Current{Config: c.cfg, Publishers: c.publishers, Replaced: c.replaced}
}

// currentConfig has the configuration in use. Any goroutine may read it. While the node runs, only the goroutine of
// configfile.Keeper replaces it.
type currentConfig struct{ atomic.Pointer[activeConfig] }

func (c *currentConfig) config() *config.Config { return c.Load().cfg }

// replace puts another configuration in force, and ends the tasks of the last one.
func (c *currentConfig) replace(next activeConfig) {
	next.replaced = make(chan struct{})
	if old := c.Swap(&next); old != nil {
		close(old.replaced)
	}
}

// troubles says why the newest file is not in force.
func (c *currentConfig) troubles() []rota.Trouble { return c.Load().file.Troubles() }

// whileInForce calls start with the configuration in force, and after each reload with the new one, when everything that it started before
// has ended.
func (c *currentConfig) whileInForce(ctx context.Context, start func(context.Context, *errgroup.Group, *activeConfig)) error {
	for {
		now := c.Load()
		g, gctx := errgroup.WithContext(ctx)
		g.Go(func() error {
			select {
			case <-gctx.Done():
				return nil
			case <-now.replaced:
				return configfile.ErrReplaced
			}
		})
		start(gctx, g, now)
		err := g.Wait()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, configfile.ErrReplaced) {
			return err
		}
	}
}

// whileInForceAs returns whileInForce for a part in another package, which gets its own view of the configuration.
func whileInForceAs[View any](
	c *currentConfig, view func(*activeConfig) View,
) func(context.Context, func(context.Context, *errgroup.Group, View)) error {
	return func(ctx context.Context, start func(context.Context, *errgroup.Group, View)) error {
		return c.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
			start(ctx, g, view(now))
		})
	}
}

// use makes the publishers and receivers of a configuration, and gives it to all parts.
func (n *Node) use(file configfile.Current, b *build.Built) {
	next := activeConfig{
		cfg:       b.Config,
		file:      file,
		receivers: build.ReceiversOf(b.Config, n.environment.Sender),
		since:     time.Now(),
	}
	if own := n.own.Load(); own != nil {
		next = own.withPublishers(next, b)
	}
	n.current.replace(next)
}
