package scenario

import (
	"cmp"
	"strings"
	"testing"
	"time"
)

// twoServers has the node n1 at ams, and n2 at fra.
const twoServers = `
cluster: {election: raft}
dns: {zones: {example.org: {ns: [ns.example.net]}}}
publish: {bind: {type: rfc2136, servers: [192.0.2.53], zone: example.org, key: k, without_leader: failover}}
keys: {k: {algorithm: hmac-sha256, secret: {file: tsig.key}}}
services:
  www.example.org:
    publish: [dns, bind]
    check: http://{}/
    endpoints:
      - {address: 192.0.2.1, site: ams}
      - {address: 192.0.2.2, site: fra, priority: 2}
`

var twoNodes = Facts{Nodes: []Node{{Name: "n1", Site: "ams"}, {Name: "n2", Site: "fra"}}}

// closed is a firewall in front of the main server. Only its own node still finds it up.
const closed = "refuse 192.0.2.1; up 192.0.2.1 from node:n1"

// distinctAnswers returns the answers that clients get, without their name servers and repetitions.
func distinctAnswers(o *Outage) string {
	var all []string
	for answer := range strings.FieldsSeq(answers(o)) {
		all = append(all, answer[strings.Index(answer, ":")+1:])
	}
	return strings.Join(sortedSet(all), " ")
}

type twoServersCase struct {
	old, new    string // an edit of twoServers; if old is empty, new is appended
	story, want string
	lasts       time.Duration // the answer must not change for so long after the story
}

func (x twoServersCase) run(t *testing.T) {
	text := twoServers + x.new
	if x.old != "" {
		text = strings.Replace(twoServers, x.old, x.new, 1)
	}
	for _, phase := range []Phase{Earliest, Latest} {
		o := begin(t, text, twoNodes, phase)
		if err := play(o, x.story); err != nil {
			t.Fatal(err)
		}
		for passed := time.Duration(0); passed <= cmp.Or(x.lasts, 5*time.Minute); passed += time.Second {
			if got := distinctAnswers(o); got != x.want {
				t.Fatalf("%v after %q, clients get %s, want %s", passed, x.story, answers(o), x.want)
			}
			o.Advance(time.Second)
		}
	}
}

func TestDisputes(t *testing.T) {
	const (
		standby = "      - {address: 192.0.2.2, site: fra, priority: 2}\n"
		blind   = "down 192.0.2.1 192.0.2.2 from node:n2"
	)
	for name, x := range map[string]twoServersCase{
		"a closed main server":        {story: closed + "; 32s", want: "2"},
		"one of two active servers":   {old: ", priority: 2", story: closed + "; 32s", want: "2"},
		"it opens again":              {story: closed + "; 5m; up 192.0.2.1; 80s", want: "1"},
		"a short tie":                 {story: "refuse 192.0.2.1 from node:n2; 12s; up 192.0.2.1", want: "1"},
		"a closed standby":            {story: "refuse 192.0.2.2; up 192.0.2.2 from node:n2", want: "1"},
		"one node reaches nothing":    {story: blind, want: "1"},
		"it loses one after another":  {story: "down 192.0.2.1 from node:n2; 2s; down 192.0.2.2 from node:n2", want: "1"},
		"and finds the standby first": {story: blind + "; 5m; up 192.0.2.2; 2s; up 192.0.2.1", want: "1"},
		"the standby is dead":         {story: "refuse 192.0.2.2; refuse 192.0.2.1 from node:n2", want: "1"},
		"the standby dies later":      {story: "refuse 192.0.2.1 from node:n2; 1m; refuse 192.0.2.2; 19s", want: "1"},
		"it returns for one node only, and the standby dies": {
			story: "refuse 192.0.2.1; 1m; up 192.0.2.1; refuse 192.0.2.1 from node:n2; 1m; refuse 192.0.2.2; 19s", want: "1",
		},
		"the standby is drained":   {story: "drain 192.0.2.2; " + closed, want: "1!"},
		"the standby has no check": {old: "priority: 2}", new: "priority: 2, checks: []}", story: closed, want: "1!"},
		"it is forced up":          {story: "force-up 192.0.2.1; " + closed, want: "1!"},
		"two of three are disputed": {
			old: standby, new: "      - {address: 192.0.2.2, site: fra}\n      - {address: 192.0.2.3, site: ams}\n",
			story: "refuse 192.0.2.1 192.0.2.3 from node:n2", want: "123",
		},
		"min_published":       {old: ", priority: 2}", new: "}\n    safety: {min_published: 2}", story: closed, want: "1!2"},
		"a written quorum":    {new: "vantage: {quorum: majority}", story: closed, want: "1!"},
		"a manual failback":   {new: "    policy: {failback: manual}", story: closed, want: "1!"},
		"without_leader keep": {new: "    policy: {without_leader: keep}", story: closed, want: "1!"},
		"a manual failback that needs no person for the failover": {
			new: "    policy: {failback: manual, without_leader: failover}", story: closed + "; 1m; up 192.0.2.1", want: "2",
		},
		"a dispute is no failback": {
			new:   "    policy: {failback: manual, without_leader: failover}",
			story: "refuse 192.0.2.1; 1m; up 192.0.2.1; 2m; refuse 192.0.2.2 from node:n1", want: "2",
		},
		"a restart of the main server's node":  {story: closed + "; 1m; restart node:n1; 2s", want: "2"},
		"the nodes lose each other afterwards": {story: closed + "; 1m; partition node:n1", want: "2"},
		"it returns closed, and then the nodes lose each other": {
			story: "refuse 192.0.2.1; 1m; up 192.0.2.1 from node:n1; 2m; partition node:n1", want: "2",
		},
		"the nodes lose each other at once": {old: "[dns, bind]", new: "bind", story: closed + "; partition node:n1; 25s", want: "2"},
		"and find each other again":         {old: "[dns, bind]", new: "bind", story: closed + "; partition node:n1; 1m; up node:n1", want: "2"},
	} {
		t.Run(name, x.run)
	}
}

func TestStrictFailback(t *testing.T) {
	const (
		strict = "    policy: {failback: strict}\n"
		held   = "refuse 192.0.2.1; 1m; up 192.0.2.1; 2m; "
	)
	for name, x := range map[string]twoServersCase{
		"the standby restarts":       {new: strict, story: held + "refuse 192.0.2.2; 20s; up 192.0.2.2", want: "2"},
		"the standby dies":           {new: strict, story: held + "refuse 192.0.2.2", want: "2!"},
		"on_all_down all":            {new: strict + "    safety: {on_all_down: all}", story: held + "refuse 192.0.2.2", want: "2!"},
		"forced maintenance":         {new: strict, story: held + "maintenance 192.0.2.2 --force", want: "2"},
		"the main server is forced":  {new: strict, story: held + "force-up 192.0.2.1", want: "2"},
		"a drain begins the hold":    {new: strict, story: "drain 192.0.2.1; 1m; ready 192.0.2.1", want: "2"},
		"a failback ends it":         {new: strict, story: held + "refuse 192.0.2.2; 1m; failback www.example.org; 5s", want: "1"},
		"a manual hold still yields": {new: "    policy: {failback: manual}", story: held + "refuse 192.0.2.2; 19s", want: "1"},
		"the main server's node does not know the hold": {
			old: "[dns, bind]", new: "bind\n    policy: {failback: strict, without_leader: failover}",
			story: "refuse 192.0.2.1 from node:n2; partition node:n1; 1m; refuse 192.0.2.2; 1m; up 192.0.2.1 node:n1", want: "2!",
		},
	} {
		t.Run(name, x.run)
	}
}
