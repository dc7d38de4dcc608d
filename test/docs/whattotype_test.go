package docs_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// failureCase simulates a row of the table "Failures that you must repair" in a cluster of three nodes, a, b and c.
type failureCase struct {
	whole  bool              // all three nodes run at the beginning and at the end, so these cases share one cluster
	before string            // shell commands that cause the failure
	words  map[string]string // values for the names in the commands of the table
	on     []string          // the node on which each command is typed, in the table's order
	after  string            // shell commands that wait until everything works again
}

// scenes have the text of the first column. A row that names a command needs one.
var failureCases = map[string]failureCase{
	"all nodes came back with other addresses": {
		before: `three; for n in a b c; do end $n; done; conf a 127.0.1.1; conf b 127.0.1.2; run a; run b; await says a "^answered" && await says b "^answered"`,
		words:  map[string]string{"NODE": "a", "HOST:PORT": "127.0.1.1:3648"}, on: []string{"b"},
		after: `await leads a && await leads b`,
	},
	"a node is permanently dead, and its replacement has joined": {
		before: `three; end c -9; sleep 4; conf d 127.0.0.4; token a && rota cluster join @token --config d.yaml && run d && await leads d && ! votes d a`,
		words:  map[string]string{"NODE": "c"}, on: []string{"b"},
		after: `await votes d a`,
	},
	"a majority is permanently lost": {
		before: `three; end a -9; end b -9; end c`,
		on:     []string{"c"},
		after:  `run c; await leads c`,
	},
	"a process is stopped, or hangs": {
		whole:  true,
		before: `kill -STOP $(cat c/lock); ! timeout 1 rota status --config c.yaml`,
		words:  map[string]string{"PID": "$(cat c/lock)"}, on: []string{""},
		after: `await leads c`,
	},
	"a node's log is damaged, or `rota cluster verify` says DIFFERS": {
		whole:  true,
		before: `end c; dd if=/dev/zero of=c/raft/raft.db bs=4k count=4 conv=notrunc; ! rota run --config c.yaml`,
		words:  map[string]string{"NODE": "c", "DIR": "c"}, on: []string{"a", "a", "", "c"},
		after: `run c; await votes c a`,
	},
	"files in `DIR/link` are lost, or the certificate has expired": {
		whole:  true,
		before: `end c; rm -r c/link; run c; await says c '^TROUBLE.*node.crt.*rota (--config c.yaml )?cluster join TOKEN'`,
		on:     []string{"a", "c"},
		after:  `await leads c`,
	},
	"a node came back with another address": {
		whole:  true,
		before: `end c; conf c 127.0.1.3; run c; await says c '^TROUBLE.*rota (--config c.yaml )?cluster add c 127.0.1.3:3648'`,
		words:  map[string]string{"NODE": "c", "HOST:PORT": "127.0.1.3:3648"}, on: []string{"a"},
		after: `await leads c`,
	},
	"you have removed a node, and want it back": {
		whole:  true,
		before: `rota cluster remove c --config a.yaml; await says c '^TROUBLE.*rota (--config c.yaml )?cluster join TOKEN' && end c`,
		words:  map[string]string{"DIR": "c"}, on: []string{"a", "", "c"},
		after: `run c; await votes c a`,
	},
	"a node has lost its data": {
		whole:  true,
		before: `end c; mv c c.lost; ! rota run --bootstrap --config c.yaml`,
		words:  map[string]string{"NODE": "c"}, on: []string{"a", "a", "c"},
		after: `run c; await votes c a`,
	},
	"several nodes bootstrapped with one CA and one `cluster.id`": {
		before: `certificates a b; at=; for n in a b; do at=$((at + 1))
			conf $n 127.0.0.$at "join: [\"127.0.0.1:3648\", \"127.0.0.2:3648\"], nodes: [a, b], tls: {cert: $n.crt, key: $n.key, ca: ca.crt}"
			rota cluster bootstrap --config $n.yaml; done; run a; run b; await says b '^TROUBLE.*mv ' && end b`,
		words: map[string]string{"DIR": "b"}, on: []string{""},
		after: `run b; await votes b a`,
	},
	"lost nodes run again after a recovery": {
		before: givenUp + `end a`,
		words:  map[string]string{"DIR": "a"}, on: []string{"c", "", "a"},
		after: `run a; await votes a c`,
	},
	"there were two clusters, and you deleted the one that wrote": {
		before: givenUp + `end c; rm -r c; end a; run a; await says a '^TROUBLE: there are two clusters'; end a`,
		on:     []string{"a"},
		after:  `run a; await leads a && ! says a ^TROUBLE`,
	},
	"a node's machine is compromised": {
		before: `three; cp -r c/link stolen; end c`,
		words:  map[string]string{"NODE": "c"}, on: []string{"a", "a"},
		after: `votes b a && for n in a b; do ! openssl verify -CAfile $n/link/ca.crt stolen/node.crt || return; done`,
	},
	"the CA was replaced while a node was away": {
		before: `three; end c; cp -r c/link old; run c; await votes c a && await rota cluster rotate-ca --config a.yaml && end c; rm -r c/link; mv old c/link; run c; await says c '^TROUBLE.*rota (--config c.yaml )?cluster token'`,
		on:     []string{"a", "c"},
		after:  `await leads c`,
	},
	"the backup is of another cluster": {
		before: `conf a 127.0.0.1; conf b 127.0.0.2; for n in a b; do rota cluster bootstrap --config $n.yaml; run $n; await leads $n; done
			await rota cluster snapshot save saved --config a.yaml && ! rota cluster snapshot restore --yes saved --config b.yaml`,
		words: map[string]string{"FILE": "--yes saved"}, on: []string{"b"},
		after: `leads b`,
	},
}

// givenUp: c continued without a and b, and a runs again.
const givenUp = `three; end a -9; end b -9; end c; rota cluster recover --yes --config c.yaml; run c; await leads c
	run a; await says a '^TROUBLE: there are two clusters' && await says c '^TROUBLE: there are two clusters' && `

// Shell commands for the cases.
const stage = `
conf() { cat >$1.yaml <<Y
node: {name: $1, data_dir: $1}
cluster: {election: raft, listen: "$2:3648"${3:+, $3}}
api: {listen: ""}
dns: {listen: "$2:5354", zones: {lb.example.org: {ns: [ns1.example.org]}}}
services: {www.lb.example.org: {endpoints: [127.0.0.21], check: "tcp://{}:8011"}}
Y
}
run() { rota run --config $1.yaml "${@:2}" 2>>$1.log & }
end() { local p=$(cat $1/lock); kill ${2:-} $p; while kill -0 $p 2>/dev/null; do sleep .1; done; }
await() { for _ in $(seq 500); do "$@" >/dev/null 2>&1 && return; sleep .4; done; echo "in vain: $*"; tail -n 3 *.log; return 1; }
leads() { rota cluster status --config $1.yaml >/dev/null 2>&1; }
says() { rota cluster status --config $1.yaml | grep -Eq "$2"; }
votes() { says $2 "^$1 .* (voter|leader) "; }
token() { rota cluster token --config $1.yaml >token; }
three() {
	conf a 127.0.0.1; conf b 127.0.0.2; conf c 127.0.0.3
	rota cluster bootstrap --config a.yaml >token; run a; await leads a
	for n in b c; do token a; rota cluster join @token --config $n.yaml; run $n; await votes $n a && await test -e $n/link/ca.key || return; done
}
certificates() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.crt -days 2 -subj /CN=ca -addext basicConstraints=critical,CA:TRUE
	for n; do
		openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $n.key -out $n.csr -subj /CN=$n
		openssl x509 -req -in $n.csr -CA ca.crt -CAkey ca.key -set_serial $RANDOM -days 2 -out $n.crt; chmod 600 $n.key
	done
}
`

var typed = regexp.MustCompile("`((?:rota|mv|kill) [^`]*)`")

// row is a row of the table, with the commands in its last cell.
type row struct {
	happened string
	commands []string
}

// Every command in the table "Failures that you must repair" solves the problem in its row.
func TestWhatToType(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	_, table, ok := strings.Cut(read(t, "docs/repair/recovery.md"), "\n| what happened |")
	if !ok {
		t.Fatal("docs/repair/recovery.md has no table of what happened")
	}
	table, _, _ = strings.Cut(table, "\n\n")
	var whole, others []row
	named := map[string]bool{}
	for _, line := range strings.Split(table, "\n")[2:] {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		if len(cells) != 3 {
			t.Fatalf("a row of %d cells: %s", len(cells), line)
		}
		r := row{happened: cells[0]}
		named[r.happened] = true
		for _, c := range typed.FindAllStringSubmatch(cells[2], -1) {
			r.commands = append(r.commands, c[1])
		}
		switch sc, ok := failureCases[r.happened]; {
		case !ok && len(r.commands) == 0:
		case len(sc.on) != len(r.commands):
			t.Errorf("%q names %d commands, and its scene types %d", r.happened, len(r.commands), len(sc.on))
		case sc.whole:
			whole = append(whole, r)
		default:
			others = append(others, r)
		}
	}
	for name := range failureCases {
		if !named[name] {
			t.Errorf("the table has no row %q", name)
		}
	}
	t.Run("one cluster", func(t *testing.T) {
		testhelp.Parallel(t)
		s := begin(t)
		s.must(t, "words", stage)
		s.must(t, "three nodes", "three")
		for _, r := range whole {
			if !t.Run(r.happened, func(t *testing.T) { s.play(t, r) }) {
				break // the next one needs a whole cluster
			}
		}
	})
	for _, r := range others {
		t.Run(r.happened, func(t *testing.T) {
			testhelp.Parallel(t)
			s := begin(t)
			s.must(t, "words", stage)
			s.play(t, r)
		})
	}
}

// play causes the failure of a row, and runs its commands.
func (s *session) play(t *testing.T, r row) {
	sc := failureCases[r.happened]
	s.must(t, "it happens", sc.before)
	for i, command := range r.commands {
		for name, word := range sc.words {
			command = strings.ReplaceAll(command, name, word)
		}
		if sc.on[i] != "" {
			command += " --config " + sc.on[i] + ".yaml"
		}
		switch {
		case strings.HasPrefix(command, "rota cluster token"):
			command += " >token"
		case strings.HasPrefix(command, "rota cluster recover"):
			command += " --yes"
		}
		s.must(t, "typed", command)
	}
	s.must(t, "all is well", sc.after)
}

func (s *session) must(t *testing.T, what, script string) {
	t.Helper()
	if out, status := s.run(t, script); status != "0" {
		t.Fatalf("%s: %s\nexit status %s\n%s", what, script, status, out)
	}
}
