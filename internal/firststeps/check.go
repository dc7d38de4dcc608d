package firststeps

import (
	"fmt"
	"net/netip"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// UsualChecks returns the checks that are tried for a new service, the best one first.
func UsualChecks() []string {
	return []string{"https://{}/", "http://{}/", "tcp://{}:443", "tcp://{}:80"}
}

// Answer is how an address has answered a check.
type Answer struct {
	Address  netip.Addr
	Up       bool
	Reason   string // if it is not up
	Redirect string // where a page redirects to
}

// Trial is a check that was tried with all addresses of a service.
type Trial struct {
	Check   string
	Answers []Answer
}

// Usable reports whether the check fits the service: at least one address passes it. The others may be down at present.
func (t Trial) Usable() bool {
	for _, a := range t.Answers {
		if a.Up {
			return true
		}
	}
	return false
}

// Lines says how the addresses have answered, in lines of text. Addresses with the same answer share a line.
func (t Trial) Lines() []string {
	type answer struct{ is, detail string }
	var order []answer
	from := map[answer][]string{}
	for _, a := range t.Answers {
		said := answer{is: "is up"}
		switch {
		case !a.Up:
			said = answer{"fails", ": " + a.Reason}
		case a.Redirect != "":
			said = answer{"is only a redirect", ", to " + a.Redirect + "; choose a page that shows whether the service works, with --check"}
		}
		if from[said] == nil {
			order = append(order, said)
		}
		from[said] = append(from[said], a.Address.String())
	}
	out := make([]string, len(order))
	for i, said := range order {
		out[i] = fmt.Sprintf("%s %s at %s%s", t.Check, said.is, humanize.Names(from[said], 8), said.detail)
	}
	return out
}
