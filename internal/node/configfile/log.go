package configfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/logging"
)

// fileAuthor is the author of an edit that nobody has reloaded by a command. rota cannot know who has written the file.
const fileAuthor = "file"

// logEdit logs the keys that an edit of the file has changed, if there are any. caller has the values of the request.
func logEdit(caller context.Context, log *slog.Logger, why string, keys []string) {
	if len(keys) == 0 {
		return
	}
	author := cmp.Or(api.CallerName(caller), fileAuthor)
	logging.Change{What: "reload", Author: author, Actor: auth.CallerOf(caller).Actor, Reason: why, Keys: keys}.Log(log, nil)
}

// maxLoggedWarnings keeps a warning about each of 100,000 services from delaying a start or a reload by a second.
const maxLoggedWarnings = 1000

// LogWarnings logs the warnings of a configuration.
func LogWarnings(log *slog.Logger, cfg *config.Config) {
	if !log.Enabled(context.Background(), slog.LevelWarn) { // there may be thousands
		return
	}
	for i, w := range cfg.Warnings {
		if i == maxLoggedWarnings {
			log.Warn("the configuration has more warnings; `rota validate` shows them", "more", len(cfg.Warnings)-i)
			return
		}
		log.Warn("configuration", "where", fmt.Sprintf("%s:%d:%d", w.File, w.Line, w.Column), "warning", w.Message)
	}
}

// warnAboutRemoved logs the services that were removed from the configuration, because rota leaves their records in the DNS.
func warnAboutRemoved(log *slog.Logger, old *state.Catalog, now state.ServiceList) {
	for v, stays := range old.ConfiguredServices().Changes(now) {
		if stays != nil || old.Added().Named(v.Name).With(nil) != nil {
			continue
		}
		elsewhere := slices.DeleteFunc(slices.Clone(v.Publish), func(p string) bool { return p == rota.Embedded })
		if len(elsewhere) == 0 {
			continue
		}
		log.Warn("a service was removed from the configuration, but its records stay in the DNS: see `rota get removed-services`, or remove them there",
			"service", v.Name.Short(), "publishers", elsewhere)
	}
}

// logProblems logs why a configuration cannot be used: a record for each problem with its place, or one record for an error of
// another kind. Lines of the configuration are not logged.
func logProblems(log *slog.Logger, message string, err error, args ...any) {
	wrong, ok := errors.AsType[*syntax.Errors](err)
	if !ok {
		log.Error(message, append(args[:len(args):len(args)], "err", err)...)
		return
	}
	for _, p := range wrong.Problems {
		about := append(args[:len(args):len(args)], "file", p.File)
		if p.Line > 0 {
			about = append(about, "line", p.Line, "column", p.Column)
		}
		about = append(about, "message", p.Message)
		if p.Hint != "" {
			about = append(about, "hint", p.Hint)
		}
		log.Error(message, about...)
	}
	if wrong.More > 0 {
		log.Error(message, append(args[:len(args):len(args)], "more", wrong.More)...)
	}
}
