package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/recorder"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/util/files"
)

// temporaryPatterns returns the names of the files that a killed process can leave in the data directory. A file can
// match several patterns, because the name of one stored file can begin with the name of another.
func temporaryPatterns() []string {
	patterns := []string{restoreFiles, FreezeFile + "-*.tmp", "." + probe.SeenFile + "*"}
	stored := []string{
		recorder.File, incidentsFile, toldFileName, localFileName, localCopyName, answersFile, locationsFile,
		dnswatch.NameServersFileName, startGraceFile, zonekeys.KeysFile, zonekeys.RetiredFile,
	}
	for _, name := range stored {
		patterns = append(patterns, files.TemporaryPattern(name))
	}
	return patterns
}

// removeTemporaryFiles removes the files of writes that were interrupted. They may be large.
func removeTemporaryFiles(dir string) error {
	patterns := temporaryPatterns()
	all, err := os.ReadDir(dir)
	for _, f := range all {
		matches := func(pattern string) bool {
			matched, _ := filepath.Match(pattern, f.Name()) // the patterns are valid
			return matched
		}
		if !slices.ContainsFunc(patterns, matches) {
			continue
		}
		if e := os.Remove(filepath.Join(dir, f.Name())); !files.IsReadOnly(e) { // a read-only disk is reported elsewhere
			err = errors.Join(err, e)
		}
	}
	return err
}
