package damaged

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// lookEvery is how often a node looks whether a person has removed the damaged files. Without such files it never looks.
const lookEvery = 2 * time.Second

// Troubles returns a trouble for each file of which a damaged version exists. It does not wait for the disk.
func (f *Files) Troubles() []rota.Trouble {
	if all := f.troubles.Load(); all != nil {
		return slices.Clone(*all)
	}
	return nil
}

// Run ends the troubles whose files are gone, until ctx ends. A stop does not wait for a disk that hangs.
func (f *Files) Run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for ctx.Err() == nil {
			changed := f.changed.Wait()
			if len(f.Troubles()) == 0 {
				select {
				case <-changed:
				case <-ctx.Done():
				}
			} else if clock.Pause(ctx, lookEvery, nil) == nil {
				f.refresh()
			}
		}
	})
}

// refresh makes the troubles from the names in the directory.
func (f *Files) refresh() {
	f.mu.Lock()
	defer f.mu.Unlock()
	entries, err := os.ReadDir(f.dir)
	if err != nil && len(f.Troubles()) > 0 {
		return // it is unknown whether the files are gone
	}
	var troubles []rota.Trouble
	for _, loss := range f.losses {
		var kept []string
		for _, entry := range entries {
			if strings.HasPrefix(entry.Name(), loss.File+infix) {
				kept = append(kept, f.Path(entry.Name()))
			}
		}
		if f.isUnmoved(loss.File) {
			kept = append(kept, f.Path(loss.File))
		}
		if len(kept) > 0 {
			troubles = append(troubles, loss.trouble(kept))
		}
	}
	f.troubles.Store(&troubles)
	f.changed.Fire()
}

// isUnmoved reports whether a damaged file still has its own name. The caller holds mu.
func (f *Files) isUnmoved(name string) bool {
	if !f.unmoved[name] {
		return false
	}
	_, err := os.Lstat(f.Path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (l Loss) trouble(kept []string) rota.Trouble {
	return rota.Trouble{
		Kind: rota.TroubleDamagedFile, Subject: l.File,
		Cause:  fmt.Sprintf("the file %s was damaged or unreadable when this node started, so %s.", l.File, l.Effect),
		Advice: fmt.Sprintf("%s. To end this warning, delete or move away %s", l.Advice, humanize.Few(kept, " and ")),
	}
}
