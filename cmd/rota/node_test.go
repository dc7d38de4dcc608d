package main

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/build"
)

// runNodeOf runs a node until the test ends.
func runNodeOf(t *testing.T, format string, args ...any) *node.Node {
	t.Helper()
	cfg, err := config.Parse("rota.yaml", fmt.Appendf(nil, format, args...), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return runNodeThatReloads(t, cfg, nil)
}

// runNodeThatReloads runs a node until the test ends. A reload uses what load returns; nil: it has no configuration to read again.
func runNodeThatReloads(t *testing.T, cfg *config.Config, load func() (*config.Config, error)) *node.Node {
	t.Helper()
	n, err := node.New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	n.Load = load
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return n
}
