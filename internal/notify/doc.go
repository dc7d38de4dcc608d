// Package notify tells people what is wrong: by webhook, mail or command. Memory decides what to say, in pure functions over values. Notifier sends it.
// What is wrong is found by internal/api, and internal/node connects the two.
//
// # Files
//
//   - What is sent, and when: notifier.go, memory.go, message.go
//   - Sending: sender.go, email.go, webhook.go
package notify
