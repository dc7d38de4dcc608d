package nodes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// faultSources demands that only a file in force ends or replaces a source. It asks the leader, because another node may
// get the events of several files at once.
type faultSources struct {
	judge   *faultJudge
	history *faultHistory
	read    int // lines of the history

	known   bool     // found is set
	found   string   // the answer for that service when it was last judged
	inForce []string // the targets of the files that were in force since then
}

// editedAnswer matches the log line in which a node reports another file in force.
var editedAnswer = regexp.MustCompile(`answer on=(\w+) service=edited\.lb\.test type=A before=\S+ after=\[([0-9.]+)\]`)

// noteFilesInLog adds the files that the leader has applied since the last call. For example, an edit that waited in
// the log of a cluster without a majority is in force for a moment when the majority returns.
func (s *faultSources) noteFilesInLog(leader *nodetest.Node) {
	var lines []string
	lines, s.read = s.history.since(s.read)
	for _, line := range lines {
		if m := editedAnswer.FindStringSubmatch(line); m != nil && m[1] == leader.Name {
			s.inForce = append(s.inForce, s.judge.files.versions[m[2]].target)
		}
	}
}

// whyWrong is called each second. s and leader may be nil.
func (s *faultSources) whyWrong(leader *nodetest.Node) string {
	if s == nil || leader == nil || !leader.IsRunning() {
		return ""
	}
	ask := func(name string) string {
		got, _ := leader.Resolve(name + ".lb.test") // faultRun.check reports a name server that does not answer
		return strings.Join(got, " ")
	}
	found := ask("found") // first, because a source follows its file
	file := s.judge.files.versions[ask("edited")]
	s.inForce = append(s.inForce, file.target)
	s.noteFilesInLog(leader)
	for _, o := range s.judge.files.edits.orders {
		if o.value != "" && within(maxContact, o.answered) { // it may have been in force for less than a second
			s.inForce = append(s.inForce, s.judge.files.versions[o.value].target)
		}
	}
	if !s.judge.mustHaveLeader(leader) { // another node may lead already
		return ""
	}
	if s.known && found != s.found && !slices.Contains(s.inForce, found) {
		return fmt.Sprintf("a file that is not in force has ended or replaced a source: found at %s was %q and is %q; the file in force has %q",
			leader.Name, s.found, found, file.target)
	}
	if s.judge.files.added == isAdded && ask("added") == "" {
		return "the service from the API has ended at " + leader.Name
	}
	s.known = true
	s.found = found
	s.inForce = []string{file.target}
	return ""
}
