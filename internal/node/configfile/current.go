package configfile

import (
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Current is what the other parts of a node know about its file. It is never changed, only replaced.
type Current struct {
	Config   *config.Config // the configuration in use
	Mark     Mark           // of Config
	Standing Standing       // of Config
	Unproven bool           // see Step.Unproven
	Outdated bool           // Config was an edit, but a later edit on another node has come first
	Forces   int            // how often a file was forced into use; the blocks and files with targets then count as edited

	Reading           bool      // the file is being read again
	Flaw              Flaw      // why the newest file is not in use, or only in part
	AwaitsCertificate bool      // the newest file needs a first certificate for the API
	EditWaitsSince    time.Time // when an edit was noticed whose event is not stored yet; zero: there is none

	unstored error         // why the services of Config are not in force; nil: no reason is known
	differs  bool          // see Step.Differs
	sources  *source.Files // of the newest reading; nil: they are unknown
}

// ErrReplaced stops the tasks of a configuration that is no longer in force.
var ErrReplaced = errors.New("another configuration is in force")

// Flaw says why the newest version of the file is not in use, or only in part. Err is nil if there is no flaw.
type Flaw struct {
	Kind FlawKind
	Err  error
}

// FlawKind is the cause of a Flaw.
type FlawKind int

// The causes of a Flaw.
const (
	Invalid        FlawKind = iota // the file cannot be read, or has errors
	IncludeMissing                 // a folder with included services is gone, which only a reload can notice
	NeedsRestart                   // the file changes a setting on which other settings depend
	Partial                        // the file is in use, except for some settings
	Contradicts                    // the state does not take the file
	NotStored                      // the event of the file is not stored yet
)

// flawTroubles has the kind of trouble for each kind of flaw, and the beginning of its text.
var flawTroubles = map[FlawKind]struct {
	kind rota.TroubleKind
	text string
}{
	Invalid: {rota.TroubleConfigRefused, "the newest configuration file is not in force, and with it this node may not start"},
	IncludeMissing: {
		rota.TroubleConfigIncludeMissing,
		"the newest configuration file is not in force, and a restart would take the services of that folder out",
	},
	NeedsRestart: {rota.TroubleConfigNeedsRestart, "the newest configuration file is in force after a restart only"},
	Partial:      {rota.TroubleConfigPartial, "a part of the newest configuration file is not in force"},
	Contradicts:  {rota.TroubleConfigRefused, "the newest configuration file is not in force"},
	NotStored:    {rota.TroubleConfigRefused, "the newest configuration file is not in force yet"},
}

const unstoredText = "the services and zones of the configuration file are not in force, so the stored ones stay"

// Successful reports whether nothing keeps the newest file from being in force, except a later edit on another node.
func (c Current) Successful() bool { return c.Flaw.Err == nil && c.unstored == nil }

// Troubles says why the newest file is not in force.
func (c Current) Troubles() []rota.Trouble {
	if c.Flaw.Err != nil {
		about := flawTroubles[c.Flaw.Kind]
		return []rota.Trouble{{Kind: about.kind, Cause: about.text + ": " + FirstError(c.Flaw.Err)}}
	}
	if c.unstored != nil {
		return []rota.Trouble{{Kind: rota.TroubleConfigRefused, Cause: unstoredText + ": " + FirstError(c.unstored)}}
	}
	return nil
}

// Differences says how the configuration in use differs from the configuration that is in force in a cluster.
func (c Current) Differences(st *state.State, zones Zones) []rota.Trouble {
	if found := zoneTroubles(st, zones.of(st, c.Config, true)); found != nil {
		return found
	}
	switch {
	case c.differs:
		return []rota.Trouble{{Kind: rota.TroubleConfigDiffers, Cause: differsText}}
	case c.Standing == Waiting && !c.EditWaitsSince.IsZero() && c.Flaw.Err == nil:
		return []rota.Trouble{{Kind: rota.TroubleConfigDiffers, Cause: editWaitsText}}
	}
	return nil
}

const (
	differsText = "the configuration file of this node differs from the configuration in force, which was edited on " +
		"another node, restored, or read with other variables or by another version of rota: " +
		"copy that file to this node, or run `rota reload --force` to put this file in force"
	editWaitsText = "the configuration file of this node differs from the configuration in force, because it was " +
		"edited while the node was stopped; the node applies the file as soon as a leader can store it, " +
		"unless another edit has come first"
)

// Sources returns the files that source.Watch checks for changes. These are the files of the newest reading, because a
// refused file may name a missing file that the configuration in use does not have.
func (c Current) Sources() (s source.Files, refused bool) {
	if c.sources != nil {
		return *c.sources, false
	}
	return c.Config.Sources, c.Flaw.Err != nil
}

// FirstError returns an error of a configuration on one line: the first problem, and the number of other problems.
func FirstError(err error) string {
	all, ok := errors.AsType[*syntax.Errors](err)
	if !ok || len(all.Problems) == 0 {
		return membership.OneLine(err)
	}
	s := all.Problems[0].Error()
	if n := len(all.Problems) + all.More - 1; n > 0 {
		s += "; and " + humanize.Count(n, "more error")
	}
	return text.CleanReason("%s", s+"; `rota validate` shows it")
}
