package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/util/clock"
)

// rotateInterval is the time between two requests for the state of the change.
const rotateInterval = time.Second

func newRotateCACommand(ui *console, g *globals) *cobra.Command {
	var r api.AuthorityRequest
	detach := false
	c := &cobra.Command{
		Use: "rotate-ca", Short: "Replace the CA that signs the cluster's certificates", Args: cobra.NoArgs,
		Long: `Replace the CA that signs the cluster's certificates, without an interruption.

The change has three steps. All nodes and agents first start trusting the new CA, then get
certificates from it, and finally stop trusting the old CA. If a node was compromised, first run ` + "`rota cluster remove NODE`" + `.

The change continues if this command is interrupted or another node becomes the leader. To see its state, run the command again. The change waits for
nodes and agents that do not answer; the command names them. Join tokens that were created before the change become invalid.`,
		Example: "  rota cluster remove fra && rota cluster rotate-ca\n  rota cluster rotate-ca --without-agents",
	}
	c.Flags().BoolVar(&r.WithoutAgents, "without-agents", false, "do not wait for agents that do not answer or whose version cannot change its CA; these agents must join again")
	c.Flags().BoolVar(&detach, "detach", false, "start the change, and do not wait for it to finish")
	c.RunE = withFormat(c, func(cmd *cobra.Command, _ []string, f format) error {
		r.Author = client.Author()
		var v api.AuthorityView
		if err := g.ask(cmd.Context(), http.MethodPost, clusterPath+"/authority", nil, r, &v); err != nil {
			return err
		}
		show := authorityProgress{to: ui.out}
		if f != formatTable {
			show.to = io.Discard
		}
		err := show.next(v)
		for ; err == nil && v.Step != api.AuthorityDone && !detach; err = show.next(v) {
			if clock.Pause(cmd.Context(), rotateInterval, nil) != nil {
				return nil // the cluster continues the change
			}
			v = api.AuthorityView{}
			if err := g.ask(cmd.Context(), http.MethodGet, clusterPath+"/authority", nil, nil, &v); err != nil {
				return fmt.Errorf("%w; the change continues, and `rota cluster rotate-ca` shows its state again", err)
			}
		}
		return errors.Join(err, ui.show(f, v, func(*strings.Builder) {})) // the text was shown step by step
	})
	return c
}

// A change of the authority, step by step.
var (
	authoritySteps = []api.AuthorityStep{api.AuthorityTrust, api.AuthorityIssue, api.AuthorityRetire, api.AuthorityDone}
	authorityTexts = []string{"Nodes and agents trust the new CA.", "Nodes and agents get certificates from the new CA.", "Nodes and agents stop trusting the old CA."}
)

// authorityProgress writes each step of a change of the CA once, and each node or agent that delays it once.
type authorityProgress struct {
	to    io.Writer
	step  api.AuthorityStep
	shown []string       // what was written about nodes and agents that delay the change
	waits map[string]int // number of answers that had such a text
}

// lateAfter is the number of answers after which a node or agent is named, if the user need not do anything about it.
const lateAfter = 10

func (s *authorityProgress) next(v api.AuthorityView) error {
	var b strings.Builder
	if s.step == "" {
		s.waits = map[string]int{}
		if v.Step != api.AuthorityDone {
			b.WriteString("The cluster's CA is being replaced. Until this is done, anyone with the old CA's key can still issue valid certificates.\n")
		}
	}
	if v.Step != s.step { // also write steps that began and ended between two answers
		for i := slices.Index(authoritySteps, s.step) + 1; i < min(slices.Index(authoritySteps, v.Step)+1, len(authorityTexts)); i++ {
			fmt.Fprintf(&b, "%d. %s\n", i+1, authorityTexts[i])
		}
		s.step = v.Step
	}
	for _, w := range v.Waits {
		text := w.Name + ": " + w.Why
		if w.Agent {
			text = "agent " + text
		}
		if s.waits[text]++; slices.Contains(s.shown, text) || w.Do == "" && s.waits[text] < lateAfter {
			continue
		}
		s.shown = append(s.shown, text)
		if w.Do != "" {
			text += ". To do: " + w.Do
		}
		b.WriteString("   " + text + "\n")
	}
	if v.Step == api.AuthorityDone {
		b.WriteString("Done: the cluster no longer accepts the old CA and its certificates.\n" +
			"API clients that have a copy of the old CA's certificate (ROTA_CA, --cacert, ca_file) still trust the old CA: replace the copy with the new link/ca.crt.\n")
	}
	_, err := io.WriteString(s.to, view.Printable(b.String()))
	return err
}
