package main

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
)

// globals are the flags of all commands. They name a configuration and a running rota.
type globals struct {
	client.Options
	staleWarning sync.Once // a command may use several clients
}

func (g *globals) client() (*client.Client, error) {
	cl, err := client.New(g.Options)
	if err != nil {
		return nil, err
	}
	cl.Stale = func(since time.Time) {
		g.staleWarning.Do(func() { g.Warn("STALE: " + client.StaleText(since, g.Now())) })
	}
	return cl, nil
}

// deferStaleWarning delays the warning that the node's state may be old, if a person reads the output. The result prints
// that warning, unless the node decides alone and protects every name: its own verdicts are current then.
func deferStaleWarning(ui *console, cl *client.Client) (warnUnless func(protectsAll bool)) {
	if !ui.terminal {
		return func(bool) {}
	}
	warn := cl.Stale
	var staleSince time.Time
	cl.Stale = func(since time.Time) { staleSince = since }
	return func(protectsAll bool) {
		if !protectsAll && !staleSince.IsZero() {
			warn(staleSince)
		}
	}
}

// ask sends a request to the API, and decodes the answer into out.
func (g *globals) ask(ctx context.Context, method, path string, q url.Values, in, out any) error {
	cl, err := g.client()
	if err != nil {
		return err
	}
	return cl.Call(ctx, method, path, q, in, out)
}

// raw returns the answer of a path of the API.
func (g *globals) raw(ctx context.Context, path string, q url.Values) ([]byte, error) {
	cl, err := g.client()
	if err != nil {
		return nil, err
	}
	return cl.Raw(ctx, path, q)
}

// load reads the configuration that the command line names.
func (g *globals) load(o config.Options) (*config.Config, error) {
	return loadOnce(g.ConfigPath(), o)
}

// fileOrConfig returns the optional argument FILE, or else the path of the configuration.
func (g *globals) fileOrConfig(args []string) string {
	if len(args) == 1 {
		return args[0]
	}
	return g.ConfigPath()
}

// duringOutage adds to the error that no rota runs here what clients get meanwhile.
func duringOutage(err error) error {
	if !client.NotRunning(err) {
		return err
	}
	return fmt.Errorf("%w\nother name servers keep answering with the records that they have; rota's name server on this machine does not answer", err)
}
