package zonefile

import (
	"path/filepath"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/util/textfile"
	"github.com/rota-dns/rota/internal/util/zonelex"
	"github.com/rota-dns/rota/internal/util/zoneread"
)

// Check returns an error if rota can never write to a zone file, for example because it is signed. It returns
// nil if the file cannot be read now, since that may change.
func Check(path string) error {
	if r := checkFileName(path); r != nil {
		return r
	}
	if text, err := files.ReadRegular(path, maxZoneFile); err == nil {
		if r := checkZoneEntries(textfile.Decode(string(text))); r != nil {
			return r
		}
	}
	return nil
}

// signedZone returns the reason for a signed zone file. New records would have no signature, and NSEC records would
// still list removed ones. Validating resolvers reject such answers (RFC 4035 §5).
func signedZone(why, source string) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeUnsupported, Text: text.CleanReason("the zone file is signed (%s), and records that rota writes would have no signature", why),
		Advice: "configure " + source + ", and let the publisher's reload command sign it; if the name server itself signs the zone, it may accept updates: type rfc2136",
	}
}

// checkFileName refuses a file with the suffix .signed, which signing programs use. Its format may be binary.
func checkFileName(path string) *provider.Reason {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		target = path
	}
	for _, p := range []string{path, target} {
		if source, ok := strings.CutSuffix(p, ".signed"); ok {
			return signedZone("its name is "+filepath.Base(p), "the file that it is made from, such as "+source)
		}
	}
	return nil
}

// checkZoneEntries refuses a zone file that is signed or includes other files, which may have signatures or records
// of the same names.
func checkZoneEntries(zone string) *provider.Reason {
	reader := zoneread.Reader{Origin: ".", Owner: "."} // Only the types matter.
	for e := range zonelex.Entries(zone) {
		words := e.Words()
		if len(words) == 0 {
			continue
		}
		if len(words) > 1 && strings.EqualFold(words[0].Raw, zoneread.Include) {
			return &provider.Reason{
				Code: provider.CodeUnsupported, Text: text.CleanReason("the zone file has $INCLUDE %s, which rota does not follow", words[1].Raw),
				Advice: "configure a zone file without $INCLUDE and signatures",
			}
		}
		if zoneread.IsDirective(e) {
			continue
		}
		record, _ := reader.Split(words, zoneread.HasOwner(e)) // parseZone reports the errors.
		if t := record.TypeName(); t == "RRSIG" || t == "NSEC" || t == "NSEC3" {
			return signedZone("it has "+t+" records", "the unsigned file that it is made from")
		}
	}
	return nil
}
