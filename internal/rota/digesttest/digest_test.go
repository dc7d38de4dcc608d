package digesttest

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the tests only compute, in one goroutine

var resultsPath = flag.String("results", "", "write the results from which the digests are made to this file")

// kinds lists the kinds of sequences, and how many of them run in each format.
var kinds = []struct {
	name        string
	run         func(*sequence)
	short, full int
}{
	{"selection", runEvents, 50, 600},
	{"votes", runVotes, 10, 80},
	{"load", runLoad, 6, 50},
	{"local", runLocal, 4, 40},
}

func TestDigests(t *testing.T) {
	results := io.Discard
	if *resultsPath != "" {
		file, err := os.Create(*resultsPath)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		results = file
	}
	t.Run("short", func(t *testing.T) {
		for _, kind := range kinds {
			batch{kind.name, kind.run, 1, kind.short}.check(t, results)
		}
	})
	t.Run("full", func(t *testing.T) {
		testhelp.Full(t)
		for _, kind := range kinds {
			batch{kind.name, kind.run, kind.short + 1, kind.full}.check(t, results)
		}
	})
}

// A batch is a range of sequences of one kind. It has one digest for each format.
type batch struct {
	kind                string
	run                 func(*sequence)
	firstSeed, lastSeed int
}

func (b batch) check(t *testing.T, results io.Writer) {
	if b.kind == "load" && runtime.GOARCH != "amd64" {
		return // The leader calculates shares in floating point, which other processors round differently.
	}
	recorded, err := os.ReadFile("testdata/digests.txt")
	if err != nil {
		t.Fatal(err)
	}
	for format := rota.OldestFormat; format <= rota.NewestFormat; format++ {
		t.Run(b.kind+"/"+strconv.Itoa(format), func(t *testing.T) {
			digest := sha256.New()
			for seed := b.firstSeed; seed <= b.lastSeed; seed++ {
				b.run(newSequence(t, format, seed, io.MultiWriter(digest, results)))
			}
			line := fmt.Sprintf("%s format=%d seeds=%d-%d %.16x", b.kind, format, b.firstSeed, b.lastSeed, digest.Sum(nil))
			if !slices.Contains(strings.Split(string(recorded), "\n"), line) {
				t.Errorf("the decisions have changed (see doc.go); testdata/digests.txt lacks the line: %s", line)
			}
		})
	}
}
