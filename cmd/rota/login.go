package main

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

func newLoginCommand(ui *console, g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "login", Short: "Print an address that signs your browser in to rota's web page", Args: cobra.NoArgs,
		Long: "Print a one-time URL that signs your browser in to the web page, with your rights, for 12 hours.\n\n" +
			"You need no token in the configuration. Keep the URL secret. If it begins with http://127.0.0.1 and your browser is on\n" +
			"another machine, forward the port first: `ssh -L 8080:127.0.0.1:8080 HOST`. Behind a proxy, replace what comes\n" +
			"before /login by the proxy's URL.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var r api.LoginReply
			if err := g.ask(cmd.Context(), http.MethodPost, "/api/v1/logins", nil, api.LoginRequest{Author: client.Author()}, &r); err != nil {
				return err
			}
			// printable would hide the code.
			if _, err := fmt.Fprintln(ui.out, text.ReplaceUnsafe(string(r.URL), "")); err != nil {
				return err
			}
			_, err := fmt.Fprintf(ui.err, "Open this address within %s. It works once.\n", humanize.Span(r.Expires.Sub(ui.now())))
			return err
		},
	}
}
