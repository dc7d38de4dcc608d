package notify

import (
	"fmt"
	"strings"
)

// olderIsAboutReceiver is isAboutReceiver for the trouble of an older node, which has no kind and no subject.
func (p *Notice) olderIsAboutReceiver(name string) bool {
	return strings.HasPrefix(p.Text, fmt.Sprintf("Receiver %q of notifications", name))
}
