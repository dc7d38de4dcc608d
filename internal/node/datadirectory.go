package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/recorder"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/util/files"
)

// commandFiles lists the files that hold a person's commands, and that the node replaces by itself. STORAGE.md says why the
// other files need no entry.
var commandFiles = []damaged.Loss{
	{
		File:   localFileName,
		Effect: "commands that were given with --here may be lost, and clients may be back at a server that was drained or had failed",
		Advice: "Check `rota get overrides` and `rota get services` on this node, and repeat any drain or failover that is missing",
	},
	{
		File:   membership.ConfigMarkFile,
		Effect: "an edit of this node's configuration file that was not yet in force may not be applied",
		Advice: "If you had edited the file, run `rota reload --force`",
	},
	{
		File:   foundservices.EditsFile,
		Effect: "this node's latest edits of discover blocks and of files with targets may not be applied",
		Advice: "If `rota status` reports that they differ from those in force, run `rota reload --force`",
	},
	{
		File:   zonekeys.KeysFile,
		Effect: "private DNSSEC keys are lost unless another node or the setting dnssec.key has them",
		Advice: "If `rota status` reports a missing key, run `rota dnssec restore` with your backup, and restart rota",
	},
	{
		File:   zonekeys.RestoreTimesFile,
		Effect: "DNSSEC keys that were restored in the last 7 days may not be put into use",
		Advice: "If you have restored keys in that time, run `rota dnssec restore` again, and restart rota",
	},
}

// temporaryPatterns returns the names of the files that a killed process can leave in the data directory. A file can
// match several patterns, because the name of one stored file can begin with the name of another.
func temporaryPatterns() []string {
	patterns := []string{restoreFiles, FreezeFile + "-*.tmp", "." + probe.SeenFile + "*"}
	stored := []string{
		recorder.File, incidentsFile, toldFileName, localFileName, localCopyName, answersFile, locationsFile,
		dnswatch.NameServersFileName, startGraceFile, strictNamesFile, zonekeys.KeysFile, zonekeys.RetiredFile,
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
