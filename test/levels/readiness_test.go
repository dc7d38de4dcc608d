package levels_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The commands and the pages show a defect and a risk once each, and neither changes --detailed-exitcode.
func TestEveryOutputSaysWhyAServiceIsNotReady(t *testing.T) {
	x := statustest.Newest(t)
	x.Judged(statustest.CertificateEnds, statustest.NodeOnEndpoint)
	node := serve(t, x)
	cl, err := client.New(client.Options{Addr: node, Getenv: func(string) string { return "" }, Now: time.Now, Warn: func(string) {}})
	if err != nil {
		t.Fatal(err)
	}
	one, err := view.ReadSelection(t.Context(), cl, name)
	if err != nil {
		t.Fatal(err)
	}
	overview, err := view.ReadOverview(t.Context(), cl, true)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "--detailed-exitcode", overview.Bad() || status.IsBad(one.Services[0]), false)
	var ofOne, ofAll strings.Builder
	one.Write(&ofOne, name, view.Hints{}, statustest.Start)
	overview.Write(&ofAll, view.Hints{}, statustest.Start)
	for what, shown := range map[string]string{
		"rota status NAME": ofOne.String(), "rota status": ofAll.String(),
		"the page of the service": string(get(t, node+"/services/"+name)), "the first page": string(get(t, node+"/")),
	} {
		for _, words := range []string{"Failover: not ready", "Renew it.", "Move rota to another machine."} {
			equal(t, "the number of "+words+" in "+what, strings.Count(shown, words), 1)
		}
	}
	statustest.Mentions(t, string(get(t, node+"/services/www.example.org")), "Failover: ready")
}
