package node

import (
	"fmt"
	"slices"
	"strings"
)

// faultSources demands that only a file in force ends or replaces a source. It asks the leader, because another node may
// get the events of several files at once.
type faultSources struct {
	judge *faultJudge

	known   bool     // found is set
	found   string   // the answer for that service when it was last judged
	inForce []string // the targets of the files that were in force since then
}

// whyWrong is called each second. s and leader may be nil.
func (s *faultSources) whyWrong(leader *quickNode) string {
	if s == nil || leader == nil || leader.running.Load() == nil {
		return ""
	}
	ask := func(name string) string {
		got, _ := leader.resolve(name + ".lb.test") // faultRun.check reports a name server that does not answer
		return strings.Join(got, " ")
	}
	found := ask("found") // first, because a source follows its file
	file := s.judge.files.versions[ask("edited")]
	s.inForce = append(s.inForce, file.target)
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
			leader.name, s.found, found, file.target)
	}
	if s.judge.files.added == isAdded && ask("added") == "" {
		return "the service from the API has ended at " + leader.name
	}
	s.known = true
	s.found = found
	s.inForce = []string{file.target}
	return ""
}
