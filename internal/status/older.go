package status

import (
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// An older leader sends its troubles without rota.TroubleFacts. This file searches for the words of those releases.

// olderDeadEffect returns what clients get, and the command for it, in words for another node than the leader.
func olderDeadEffect(leader string, t rota.Trouble) string {
	said := strings.TrimPrefix(strings.TrimSuffix(t.Text(), "."), "clients get a dead address: ")
	return strings.Replace(said, "; on this node", "; on "+leader, 1) + "."
}

// olderWriteFacts returns which publisher cannot write, and why.
func olderWriteFacts(t rota.Trouble) rota.TroubleFacts {
	publisher, _, _ := strings.Cut(t.Subject, " ")
	reason := strings.TrimPrefix(t.Text(), "rota cannot write to "+publisher+": ")
	return rota.TroubleFacts{Publisher: publisher, Reason: reason}
}
