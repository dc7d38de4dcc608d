package promises

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	mainServer = "192.0.2.1"
	standby    = "192.0.2.2"
	www        = "www.example.test"
)

func at(seconds int) time.Duration { return time.Duration(seconds) * time.Second }

// script writes a record by hand, with times in seconds.
type script struct{ Record }

func newScript() *script {
	s := &script{Record{
		Length: time.Hour, Events: 1, Main: mainServer, Standby: standby, DNS: []string{"bind"},
		Nodes: []Node{{"n1", "192.0.2.3"}}, Names: []Name{{www, MainFirst}},
	}}
	return s.answer(-60, mainServer)
}

func (s *script) state(part string, state State, from, to int) *script {
	s.Changes = append(s.Changes, Change{at(from), part, state, true}, Change{at(to), part, state, false})
	return s
}

func (s *script) answer(from int, addresses ...string) *script {
	s.Answers = append(s.Answers, Answer{At: at(from), Name: www, Addresses: addresses, TTL: at(30)})
	return s
}

func (s *script) tell(when int, level, text string) *script {
	const id = "service " + www
	s.Messages = append(s.Messages, Message{
		Received: at(when), Text: text, Open: []Entry{{ID: id, Level: level}},
		Problems: []Problem{{IDs: []string{id}, New: true, Level: level, Service: www, Text: text}},
	})
	return s
}

func (s *script) allClear(when int) *script {
	s.Messages = append(s.Messages, Message{Received: at(when), AllClear: true})
	return s
}

func (s *script) incident(began, affected int) *script {
	s.Effects = append(s.Effects, Effect{Name: www, Began: at(began), Affected: at(affected)})
	return s
}

// failover is the death of the main server for 8 minutes. Its clients leave after some seconds.
func failover(after int) *script {
	return newScript().state(mainServer, MachineDown, 0, 480).answer(after, standby).answer(490, mainServer).incident(0, after)
}

// outage is the death of both servers for 2 minutes.
func outage() *script {
	return newScript().state(mainServer, MachineDown, 0, 120).state(standby, MachineDown, 0, 120)
}

func crashes(count int) *script {
	s := newScript().incident(0, 4*count)
	for i := range count {
		s.state(mainServer, ApplicationDown, 24*i, 24*i+4)
	}
	return s
}

func drain() *script {
	return newScript().state(mainServer, Drained, 0, 300).answer(1, standby).answer(301, mainServer)
}

// withPlan changes the plan of the only name.
func (s *script) withPlan(plan Plan) *script {
	s.Names[0].Plan = plan
	return s
}

// staysAway is a drained reboot after which the main server is off for 20 minutes.
func staysAway() *script {
	s := newScript().state(mainServer, Rebooting, 0, 1250).state(mainServer, MachineDown, 40, 1240)
	return s.answer(1, standby).answer(1251, mainServer)
}

// promotion is the death of a database's primary. The replica is promoted after 10 s, and gets the clients some seconds later.
func promotion(after int) *script {
	s := newScript().withPlan(Database).state(standby, Replica, -60, 10).state(mainServer, ApplicationDown, 0, 120)
	return s.answer(10+after, standby).incident(0, 10+after)
}

// Each promise has a story that breaks it, beside a similar story that does not.
func TestJudge(t *testing.T) {
	const fails = mainServer + " fails"
	const kept Promise = 0
	for name, c := range map[string]struct {
		story  *script
		broken Promise
	}{
		"a failover":      {failover(19).tell(34, "warning", fails).allClear(550), kept},
		"a slow failover": {failover(20).tell(35, "warning", fails).allClear(550), ClientsAreServed},
		"a failover that waits for the DNS": {
			failover(35).state("", DNSFails, 0, 30).tell(50, "warning", fails).allClear(550), kept,
		},
		"five crashes":   {crashes(5), kept},
		"twelve crashes": {crashes(12), ClientsAreServed},
		"a strict name that stays": {
			newScript().withPlan(Strict).state(mainServer, Drained, 0, 300).answer(1, standby), kept,
		},
		"a strict name that returns": {drain().withPlan(Strict).state(standby, ApplicationDown, 290, 320), ClientsAreServed},
		"a promotion":                {promotion(19), kept},
		"a promotion followed late":  {promotion(20), ClientsAreServed},

		"a drain":                 {drain(), kept},
		"a move without a reason": {newScript().answer(1, standby).answer(301, mainServer), NobodyMovesNeedlessly},
		"a hold without an end":   {newScript().state(mainServer, Drained, 0, 300).answer(1, standby), NobodyMovesNeedlessly},

		"an outage":           {outage().incident(0, 120).tell(40, levelOutage, fails).allClear(180), kept},
		"an outage told late": {outage().incident(0, 120).tell(41, levelOutage, fails).allClear(180), OutagesAreTold},
		"an outage that waits for the receiver": {
			outage().incident(0, 120).state("", ReceiverRefuses, 0, 60).tell(90, levelOutage, fails).allClear(180), kept,
		},
		"dead name servers in silence": {newScript().state("", NameServersDead, 0, 480).incident(0, 480), OutagesAreTold},

		"a failover called an outage": {failover(10).tell(25, levelOutage, fails).allClear(550), NothingIsInvented},
		"a short failure of the DNS":  {drain().state("", DNSFails, 30, 150).tell(100, "warning", "bind").allClear(200), NothingIsInvented},
		"a long failure of the DNS":   {drain().state("", DNSFails, 30, 250).tell(220, "warning", "bind").allClear(300), kept},

		"a server that stays away":            {staysAway().tell(1000, "warning", fails).allClear(1300), kept},
		"a server that stays away, told late": {staysAway().tell(1030, "warning", fails).allClear(1300), LostProtectionIsTold},

		"a dead standby in silence": {newScript().state(standby, MachineDown, 0, 480), LostProtectionIsTold},
		"a dead standby named as a node": {
			newScript().state(standby, MachineDown, 0, 480).tell(200, "warning", standby+":3648").allClear(500), LostProtectionIsTold,
		},
		"a dead server in a drain": {newScript().state(mainServer, Drained, 0, 600).state(mainServer, MachineDown, 60, 540).answer(1, standby).answer(601, mainServer), kept},

		"an outage that ends early":  {outage().incident(0, 120).tell(30, levelOutage, "down").allClear(100), NothingEndsEarly},
		"a failover that ends early": {failover(10).tell(25, "warning", fails).allClear(300), NothingEndsEarly},

		"an alert without an end": {failover(10).tell(25, "warning", fails), EverythingEnds},

		"four messages": {
			failover(10).tell(25, "warning", fails).tell(85, "warning", fails).tell(145, "warning", fails).allClear(550), NoFlood,
		},

		"a short incident":  {outage().incident(0, 80).tell(30, levelOutage, fails).allClear(180), RecordIsTrue},
		"a long incident":   {outage().incident(0, 190).tell(30, levelOutage, fails).allClear(180), RecordIsTrue},
		"an early incident": {outage().incident(-60, 120).tell(30, levelOutage, fails).allClear(180), RecordIsTrue},
	} {
		t.Run(name, func(t *testing.T) {
			breaches := Judge(&c.story.Record)
			isOther := func(b Breach) bool { return b.Promise != c.broken }
			if slices.ContainsFunc(breaches, isOther) || len(breaches) == 0 && c.broken != kept {
				t.Errorf("got %v, want breaches of promise %d only, in\n%s", breaches, c.broken, c.story.Timeline())
			}
		})
	}
}

func TestCausesCoverOnlyTheirOwnBreaches(t *testing.T) {
	causes := Causes{
		{Title: "needed", Promises: []Promise{NoFlood}, Events: []string{"api-*"}, With: []string{"drain"}, Layouts: []string{"two"}},
		{Title: "mended", Promises: []Promise{RecordIsTrue}, Names: []string{"db.*"}},
	}
	flood := []Breach{{Promise: NoFlood}}
	verdicts := []Verdict{
		{"covered", "two", []string{"drain", "api-fails"}, flood},
		{"another layout", "one", []string{"drain", "api-fails"}, flood},
		{"only one of the events", "two", []string{"api-fails"}, flood},
		{"another promise", "two", []string{"drain", "api-fails"}, []Breach{{Promise: EverythingEnds}}},
		{"another name", "two", []string{"drain"}, []Breach{{Promise: RecordIsTrue, Name: www}}},
	}
	for _, v := range verdicts {
		if left := causes.Unexplained(v); (len(left) == 0) != (v.Story == "covered") {
			t.Errorf("%s: the unexplained breaches are %v", v.Story, left)
		}
	}
	if got := fmt.Sprint(causes.Unneeded(verdicts)); got != "[mended]" {
		t.Errorf("the unneeded causes are %s", got)
	}
}

func TestAlertWaitsOnlyForACommandThatWasNamed(t *testing.T) {
	message := func(next, text string) Message {
		return Message{Text: text, Open: []Entry{{ID: "a"}}, Problems: []Problem{{IDs: []string{"a"}, Next: next, Ends: true}}}
	}
	const command = "rota failback a"
	for name, c := range map[string]struct {
		messages []Message
		waits    bool
	}{
		"named in an earlier message": {[]Message{message(command, command), message(command, "other news")}, true},
		"never named":                 {[]Message{message(command, "news"), message(command, "other news")}, false},
		"another command is needed":   {[]Message{message(command, command), message("rota apply", "other news")}, false},
	} {
		if open := (&Record{Messages: c.messages}).unresolved(); (len(open) == 0) != c.waits {
			t.Errorf("%s: the unresolved alerts are %q", name, open)
		}
	}
}
