package settings

import "github.com/rota-dns/rota/internal/util/text"

// ReceiverKind describes one type of receivers of notifications. internal/notify defines them.
type ReceiverKind struct {
	Type string          // value of the key type
	New  func() Receiver // returns the default settings
}

// Receiver has the settings of one type of receivers, without the keys that all receivers have.
type Receiver interface {
	// Keys declares the configuration keys, in the order of the documentation. It is called to document, read and show
	// them, and must do nothing else.
	Keys(ReceiverKeys)
}

// ReceiverKeys also declares the keys that only receivers have.
type ReceiverKeys interface {
	Keys

	// URL declares the key url, whose value may contain a token. Without a default, it is required.
	URL(to *text.Secret, doc string)
	// AuthToken is like Token, but the key may be optional and has its own documentation.
	AuthToken(to *text.Secret, need Need, doc string)
	// Header declares the key header: HTTP header fields. Each goes into one of the two maps.
	Header(texts *map[string]string, secrets *map[string]text.Secret)
	// CA declares the key ca: the path of a PEM file with trusted authorities.
	CA(to *string)

	// ID is a required identifier, such as that of a chat. It may be written as a number or as a text.
	ID(to *string, key string, p Pattern, doc string)
	// Server is a required HOST or HOST:PORT. It is stored with the port, whose default is port.
	Server(to *string, key, port, doc string)
	// HostName is an optional host name. It is stored without its last dot.
	HostName(to *string, key, doc string)
	// Mailbox is a required mail address.
	Mailbox(to *string, key, doc string)
	// Mailboxes are one or more mail addresses.
	Mailboxes(to *[]string, key, doc string)

	// Name returns the name of the receiver, for messages. Call it from the function of Check.
	Name() string
}
