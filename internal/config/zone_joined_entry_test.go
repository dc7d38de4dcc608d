package config

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// isCompleteAsAWhole reads a text in the way in which the records of a zone are read.
func isCompleteAsAWhole(text string) bool {
	for e := range zonelex.Entries(text) {
		if e.Blank || zoneread.IsDirective(e) {
			return true
		}
		if e.Unmatched != 0 {
			return false
		}
		_, err := (&zoneread.Reader{Origin: "."}).Split(e.Words(), true)
		return err == nil
	}
	return false
}

func TestJoinedEntryAgreesWithTheWholeText(t *testing.T) {
	pieces := []string{"a", "a ", " ", "60 ", "IN ", "TXT ", "APL ", "x", `"`, `"x" `, `""`, `\`, "(", ")", ";", "$TTL "}
	random := rand.New(rand.NewPCG(1, 2))
	seen := map[bool]int{}
	for range 20_000 {
		var entry joinedEntry
		var lines []string
		for range 6 {
			line := ""
			for range 1 + random.IntN(3) {
				line += pieces[random.IntN(len(pieces))]
			}
			entry.add(line)
			lines = append(lines, line)
			want := isCompleteAsAWhole(strings.Join(lines, " ") + " ")
			if entry.isComplete() != want {
				t.Fatalf("%q: isComplete is %v", lines, !want)
			}
			seen[want]++
		}
	}
	if min(seen[true], seen[false]) < 10_000 {
		t.Errorf("the texts are one-sided: %v", seen)
	}
}

// Such an entry gets the error about its length.
func TestTooLongEntryIsNotComplete(t *testing.T) {
	for size, want := range map[int]bool{maxZoneEntry: true, maxZoneEntry + 1: false} {
		var entry joinedEntry
		entry.add("a TXT")
		entry.add(strings.Repeat("x", size-len("a TXT  ")))
		if entry.isComplete() != want {
			t.Errorf("%d bytes: isComplete is %v", size, !want)
		}
	}
}
