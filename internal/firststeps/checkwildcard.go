package firststeps

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// exampleLabel replaces the asterisk, because no request can ask for a wildcard. A label such as www often has its own
// application, which would tell nothing about the application behind the wildcard.
const exampleLabel = "rota-check"

func isWildcard(name rota.Name) bool { return name.Label() == "*" }

// underExampleHost returns the site of a wildcard under one of the names that it covers.
func (s Site) underExampleHost() Site {
	s.Host, s.Wildcards = exampleLabel+s.Host[1:], nil
	return s
}

// noteExampleHost adds a note to a check that asks for the example host.
func (s Site) noteExampleHost(c Choice) Choice {
	if strings.Contains(c.Check, s.Host.Short()) {
		const note = "A check cannot ask for a wildcard, so it asks for %s. If that name does not reach your application, " +
			"set `host` to a name that clients use."
		c.Notes = append(c.Notes, fmt.Sprintf(note, s.Host.Short()))
	}
	return c
}

func chooseWildcardCheck(site Site) (Choice, error) {
	example := site.underExampleHost()
	c, err := ChooseCheck(example)
	if err != nil {
		const advice = "%w. That name is only an example for %s: to use a real name, pass --check '{type: https, host: NAME.%s}'"
		return c, fmt.Errorf(advice, err, site.Host.Short(), site.Host.Parent().Short())
	}
	return example.noteExampleHost(c), nil
}

func givenWildcardCheck(site Site, check string) (Choice, error) {
	example := site.underExampleHost()
	c, err := GivenCheck(example, check)
	return example.noteExampleHost(c), err
}

// hostKey finds the names that a check in one line of YAML asks for.
var hostKey = regexp.MustCompile(`([{,]\s*["']?(?:host|server_name)["']?\s*:\s*["']?)([^\s"',:}]+)`)

// withOwnHost returns the check of --check for an ordinary name. That flag applies to all names of the command, but a
// host below one of its wildcards is meant for that wildcard. Each other name may have its own application.
func (s Site) withOwnHost(check string) (own string, notes []string) {
	own = hostKey.ReplaceAllStringFunc(check, func(setting string) string {
		parts := hostKey.FindStringSubmatch(setting)
		host, err := rota.ParseName(parts[2])
		covers := func(wildcard rota.Name) bool { return host != wildcard.Parent() && host.In(wildcard.Parent()) }
		if err != nil || host == s.Host || !slices.ContainsFunc(s.Wildcards, covers) {
			return setting
		}
		notes = []string{fmt.Sprintf("Only the wildcard is checked as %s. Other names are checked under their own names.", host.Short())}
		return parts[1] + s.Host.Short()
	})
	return own, notes
}
