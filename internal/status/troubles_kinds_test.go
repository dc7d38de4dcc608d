package status

import (
	"os"
	"regexp"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestEveryKindOfTroubleHasOneRow(t *testing.T) {
	source, err := os.ReadFile("../rota/trouble.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`TroubleKind = "(\w+)"`).FindAllSubmatch(source, -1)
	for _, match := range constants {
		kind := rota.TroubleKind(match[1])
		_, hasRow := troubleRows[kind]
		if _, isShownAsOther := troublesShownAs[kind]; hasRow == isShownAsOther {
			t.Errorf("%s must be in exactly one of troubleRows and troublesShownAs", kind)
		}
	}
	if rows := len(troubleRows) + len(troublesShownAs); rows != len(constants) {
		t.Errorf("%d rows for %d constants", rows, len(constants))
	}
}
