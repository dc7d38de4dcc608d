package explain

import (
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// FailbackRisk continues a sentence that ends with `rota failback`. It is empty unless the service has a strict failback,
// whose owner has said that old data does more harm than an outage.
func FailbackRisk(strict bool) string {
	if !strict {
		return ""
	}
	return ", which is safe only if the former main server has the current data"
}

// SecondPrimaryReason says why a server is held back. It follows the name of that server.
const SecondPrimaryReason = "was already running as a primary before the failure, so it may have old data"

// failbackCommand returns the command that ends the hold of the service, with its risk.
func (v *explainedService) failbackCommand() string {
	return "`rota failback " + v.Name.Short() + "`" + FailbackRisk(v.Policy.Failback.IsStrict())
}

// HeldSurplus returns the endpoints that wait for a failback, although as many working endpoints already serve as
// expect_up allows. An example is an old primary that has returned beside the promoted replica. A failback would send
// clients to its old data, so no text may advise that.
//
// Selection.Unexpected lacks these endpoints, because a strict hold drops them before expect_up is applied.
func HeldSurplus(v *rota.Service, sel *selection.Selection) []netip.Addr {
	if v.Policy.ExpectUp == 0 {
		return nil
	}
	servesAndWorks := func(m selection.Candidate) bool { return m.Serves() && m.Health == rota.Up }
	awaitsFailback := func(m selection.Candidate) bool { return m.Cause == selection.CauseAwaitsFailback }
	var surplus []netip.Addr
	for _, t := range rota.AddressTypes {
		family := sel.Family(t)
		if len(family.Addresses(servesAndWorks)) >= v.Policy.ExpectUp {
			surplus = append(surplus, family.Addresses(awaitsFailback)...)
		}
	}
	return surplus
}
