package initconfig

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// emptyConfig matches a file without settings, such as that of the package.
var emptyConfig = regexp.MustCompile(`^(\s|#.*|services: \{\})*$`)

// replaceConfig replaces the existing file. If that has settings, it keeps a copy, and names the services that are no longer configured.
func (r *run) replaceConfig(ctx context.Context, next string, services []firststeps.Service) error {
	if _, err := files.Target(r.Output); err != nil { // a pipe must not be read
		return err
	}
	old, err := files.Read(r.Output, source.MaxSize)
	if err != nil {
		return err
	}
	r.moment = r.momentOf(ctx, next, services)
	r.warnOfLiveChange(services)
	if string(old) != next && !emptyConfig.Match(old) {
		kept, err := keepCopy(r.Output, old)
		if err != nil {
			return fmt.Errorf("the old configuration could not be backed up, so it was not replaced: %w", err)
		}
		r.say("The old configuration is now %s.", text.ShellWord(kept))
		if gone := droppedServices(r.Output, old, services); len(gone) > 0 {
			const lacks = "warning: the new file lacks %s. Such a name loses its failover as soon as a node loads the file. " +
				"To keep a service, copy its definition from the old file to the new file."
			r.say(lacks, humanize.Names(gone, 8))
		}
	}
	return files.Replace(r.Output, []byte(next))
}

// keepCopy writes PATH.old, or PATH.old2 and so on, and returns that name. Only the owner can read it, because it may have secrets.
func keepCopy(path string, content []byte) (string, error) {
	for n, kept := 2, path+".old"; ; n, kept = n+1, fmt.Sprint(path, ".old", n) {
		if _, err := os.Lstat(kept); errors.Is(err, fs.ErrNotExist) {
			return kept, files.WriteBytes(kept, 0o600, content)
		} else if err != nil {
			return "", err
		}
	}
}

// droppedServices returns the services that only the old file has, if that is valid.
func droppedServices(path string, old []byte, services []firststeps.Service) (out []string) {
	cfg, err := parseWithoutSecrets(path, string(old))
	if err != nil {
		return nil
	}
	for name := range cfg.Services.Names() {
		if !slices.ContainsFunc(services, func(s firststeps.Service) bool { return s.Name == name }) {
			out = append(out, name.Short())
		}
	}
	return out
}
