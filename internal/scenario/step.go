package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Verb says what happens in a step.
type Verb string

// The verbs. docs/reference/tests.md describes them.
const (
	Down        Verb = "down"
	Refuse      Verb = "refuse"
	Error       Verb = "error"
	FailCheck   Verb = "fail-check"
	Partition   Verb = "partition"
	Isolate     Verb = "isolate"
	LoseUplink  Verb = "lose-uplink"
	Restart     Verb = "restart"
	Up          Verb = "up"
	Drain            = Verb(rota.ActionDrain)
	Maintenance      = Verb(rota.ActionMaintenance)
	ForceUp          = Verb(rota.ActionForceUp)
	ForceDown        = Verb(rota.ActionForceDown)
	Ready       Verb = "ready"
	Failback    Verb = "failback"
	Shift       Verb = "shift"
	Apply       Verb = "apply"
	Freeze      Verb = "freeze"
	Thaw        Verb = "thaw"
	Reload      Verb = "reload"
)

// arguments is a set of what can follow a verb.
type arguments uint8

const (
	takesEndpoints arguments = 1 << iota
	takesVantages
	takesPublishers
	takesFrom
	takesFor // and --force
	takesFile
)

// syntax says what can follow a verb.
type syntax struct {
	verb    Verb
	example string // of a target
	takes   arguments
}

var verbs = []syntax{
	{Down, "site:ams", takesEndpoints | takesVantages | takesPublishers | takesFrom},
	{Refuse, "192.0.2.10", takesEndpoints | takesPublishers | takesFrom},
	{Error, "192.0.2.10", takesEndpoints | takesFrom},
	{FailCheck, "192.0.2.10", takesEndpoints | takesFrom},
	{Partition, "node:n1", takesVantages},
	{Isolate, "node:n1", takesVantages},
	{LoseUplink, "site:ams", takesVantages},
	{Restart, "node:n1", takesVantages},
	{Up, "site:ams", takesEndpoints | takesVantages | takesPublishers | takesFrom},
	{Drain, "192.0.2.10", takesEndpoints | takesFor},
	{Maintenance, "192.0.2.10", takesEndpoints | takesFor},
	{ForceUp, "192.0.2.10", takesEndpoints | takesFor},
	{ForceDown, "192.0.2.10", takesEndpoints | takesFor},
	{Ready, "192.0.2.10", takesEndpoints},
	{Failback, "www.example.org", takesEndpoints},
	{Shift, "www.example.org --to site:fra 5%", takesEndpoints},
	{Apply, "", 0},
	{Freeze, "", 0},
	{Thaw, "", 0},
	{Reload, "next.yaml", takesFile},
}

// syntax returns the zero value for an unknown verb.
func (v Verb) syntax() syntax {
	if i := slices.IndexFunc(verbs, func(d syntax) bool { return d.verb == v }); i >= 0 {
		return verbs[i]
	}
	return syntax{}
}

// IsFault reports whether something stops working, as opposed to a repair or a command.
func (v Verb) IsFault() bool {
	return slices.Contains([]Verb{Down, Refuse, Error, FailCheck, Partition, Isolate, LoseUplink, Restart}, v)
}

// cutsNetwork reports whether the targets reach no endpoints elsewhere afterwards, and no clients reach them.
func (v Verb) cutsNetwork() bool { return v == Isolate || v == LoseUplink }

// Step is something that happens at one moment.
type Step struct {
	Verb    Verb
	Targets []string      // patterns of state.Matcher, node:NAME, agent:NAME or publisher:NAME; with Reload a file
	From    []string      // only these vantages see the fault; empty: all, and the clients
	For     time.Duration // of an override; 0: see rota.Action.DefaultDuration
	Force   bool          // an override may take out the last endpoint that serves

	Shift rota.ShiftOrder // with the verb Shift; its services are Targets
}

// ParseStep reads VERB TARGET... [from VANTAGE...] [for DURATION] [--force].
func ParseStep(text string) (Step, error) {
	words := splitWords(text)
	if len(words) == 0 {
		return Step{}, errors.New("the step is empty: write one such as `down site:ams`")
	}
	if len(words) > 1 && words[0] == "force" { // as in the command
		words = append([]string{"force-" + words[1]}, words[2:]...)
	}
	s, words := Step{Verb: Verb(words[0])}, words[1:]
	if s.Verb == Reload && len(words) > 0 {
		_, file, _ := strings.Cut(text, string(Reload))
		return Step{Verb: Reload, Targets: []string{strings.TrimSpace(file)}}, nil
	}
	if strings.Contains(strings.Join(words, " "), ";") { // as in the pairs of `rota test`
		return Step{}, errors.New("a step has one action: put what follows `;` into another step, or another --if")
	}
	if s.Verb == Shift {
		return parseShift(words)
	}
	if s.Verb == "maint" { // as the command
		s.Verb = Maintenance
	}
	s.Force = slices.Contains(words, "--force") && s.Verb != Apply
	words = slices.DeleteFunc(words, func(w string) bool { return w == "--force" })
	if i := slices.IndexFunc(words, func(w string) bool { return w == "for" || w == "--for" }); i >= 0 {
		var err error
		if s.For, err = config.ParseDuration(strings.Join(words[i+1:], " ")); err != nil || s.For == 0 {
			return Step{}, errors.New("`for` needs a duration at the end of the step, such as `for 10m`")
		}
		words = words[:i]
	}
	if i := slices.Index(words, "from"); i >= 0 {
		if s.From, words = words[i+1:], words[:i]; len(s.From) == 0 {
			return Step{}, errors.New("`from` needs a vantage, such as `from node:n1`")
		}
	}
	s.Targets = words
	return s, s.check()
}

func separatesWords(r rune) bool { return r == ',' || unicode.IsSpace(r) }

// splitWords splits a step. After the verb, a word in double quotes may have blanks and commas.
func splitWords(text string) (words []string) {
	for {
		if text = strings.TrimLeftFunc(text, separatesWords); text == "" {
			return words
		}
		end := strings.IndexFunc(text, separatesWords)
		if end < 0 {
			end = len(text)
		}
		word := text[:end]
		if quoted, err := strconv.QuotedPrefix(text); err == nil && text[0] == '"' && len(words) > 0 {
			word, _ = strconv.Unquote(quoted)
			end = len(quoted)
		}
		words, text = append(words, word), text[end:]
	}
}

// check returns an error if no installation could take the step.
func (s Step) check() error {
	d := s.Verb.syntax()
	switch {
	case d.verb == "":
		var all []string
		for _, d := range verbs {
			all = append(all, string(d.verb))
		}
		return fmt.Errorf("unknown step %q: want one of %s", s.Verb, strings.Join(all, ", "))
	case d.takes == 0 && len(s.Targets) > 0:
		return fmt.Errorf("`%s` takes no target: remove %q", s.Verb, s.Targets[0])
	case d.takes != 0 && len(s.Targets) == 0:
		return fmt.Errorf("`%s` needs a target, as in `%[1]s %s`", s.Verb, d.example)
	case len(s.From) > 0 && d.takes&takesFrom == 0:
		return fmt.Errorf("`%s` takes no `from`", s.Verb)
	case s.For != 0 && d.takes&takesFor == 0:
		return fmt.Errorf("`%s` takes no `for`: end it with a later step", s.Verb)
	case s.Force && d.takes&takesFor == 0:
		return fmt.Errorf("`%s` takes no `--force`", s.Verb)
	case s.Verb == Reload:
		return nil
	}
	for _, t := range s.From {
		if kindOf(t)&takesVantages == 0 {
			return fmt.Errorf("%q is no vantage: want node:NAME, agent:NAME or site:NAME after `from`", t)
		}
	}
	for _, t := range s.Targets {
		if kindOf(t)&s.takes() == 0 {
			return fmt.Errorf("this step cannot have the target %q: want one such as %s", t, d.example)
		}
		if err := state.CheckPattern(t); err != nil && kindOf(t) == takesEndpoints {
			return err
		}
	}
	return nil
}

// takes returns what the targets of the step can be.
func (s Step) takes() arguments {
	if len(s.From) > 0 {
		return s.Verb.syntax().takes &^ takesVantages
	}
	return s.Verb.syntax().takes
}

// kindOf returns what a target can stand for.
func kindOf(target string) arguments {
	switch target[:strings.Index(target, ":")+1] {
	case "node:", "agent:", "vantage:":
		return takesVantages
	case "publisher:":
		return takesPublishers
	case "site:":
		return takesEndpoints | takesVantages
	}
	return takesEndpoints
}

// String returns what ParseStep reads.
func (s Step) String() string {
	words := slices.Concat([]string{string(s.Verb)}, s.Targets, shiftWords(s.Shift))
	if len(s.From) > 0 {
		words = append(append(words, "from"), s.From...)
	}
	if s.For != 0 {
		words = append(words, "for", config.FormatDuration(s.For))
	}
	if s.Force {
		words = append(words, "--force")
	}
	for i, w := range words {
		if s.Verb != Reload && (strings.ContainsFunc(w, separatesWords) || strings.HasPrefix(w, `"`)) {
			words[i] = strconv.Quote(w)
		}
	}
	return strings.Join(words, " ")
}

// Do lets a step happen now. It fails if a target does not exist, and with a *RefusedError if rota refuses a command.
func (o *Outage) Do(s Step) error {
	if err := s.check(); err != nil {
		return err
	}
	switch {
	case s.Verb.IsFault(), s.Verb == Up:
		return o.env.setFault(s)
	case s.Verb == Reload:
		return errors.New("`reload` is only possible in a test file")
	}
	return o.command(s)
}
