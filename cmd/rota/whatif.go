package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
)

// askWhatIf has a path of its own, so that an older node cannot take the question for a command.
func askWhatIf(ctx context.Context, g *globals, in api.WhatIfRequest) (*api.Forecast, error) {
	var out api.Forecast
	if err := g.ask(ctx, http.MethodPost, "/api/v1/what-if", nil, in, &out); err != nil {
		return nil, explainOldNode(err, "simulate")
	}
	return &out, nil
}

// explainOldNode replaces the error of a node that does not know an operation.
func explainOldNode(err error, operation string) error {
	if client.NoSuchPath(err) {
		return fmt.Errorf("this node is too old to %s: upgrade it, or ask another node", operation)
	}
	return err
}

func showWhatIf(ctx context.Context, ui *console, g *globals, f format, in api.WhatIfRequest) error {
	out, err := askWhatIf(ctx, g, in)
	if err != nil {
		return err
	}
	return ui.show(f, out, func(b *strings.Builder) { view.WriteForecast(b, out) })
}

// showOverrideForecast shows the reply to a dry run, and what clients would get. The reply is useful without that, too.
func showOverrideForecast(ctx context.Context, ui *console, g *globals, f format, req api.OverrideRequest, reply api.OverrideReply) error {
	if f == formatTable { // the simulation may take many seconds
		if err := ui.show(f, reply, func(b *strings.Builder) { writeOverrides(b, reply, nil, true) }); err != nil {
			return err
		}
	}
	forecast, missing := askWhatIf(ctx, g, api.WhatIfRequest{Override: &req})
	both := struct {
		api.OverrideReply
		Forecast *api.Forecast `json:"forecast,omitempty"`
	}{reply, forecast}
	err := ui.show(f, both, func(b *strings.Builder) {
		if forecast != nil {
			b.WriteByte('\n')
			view.WriteForecast(b, forecast)
		}
	})
	if err == nil && missing != nil {
		err = ui.note(fmt.Sprintf("note: the effect on clients was not simulated: %v\n", missing))
	}
	return err
}
