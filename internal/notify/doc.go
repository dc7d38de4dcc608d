// Package notify tells people what is wrong: by chat, pager, webhook, mail or command. Memory decides what to say, in pure functions over values. Notifier sends it.
// What is wrong is found by internal/status, and internal/node connects the two.
//
// # Files
//
//   - What is sent, and when: notifier.go, memory.go, look.go, harm.go, rules.go, durations.go, news.go, alerts.go, ids.go, renewal.go
//   - When something fails: retry.go, restart.go, cutoff.go, line.go, unstored.go
//   - The texts: message.go, sentences.go, past.go, chat.go, links.go, cut.go
//   - Sending: sender.go, http.go
//   - The list of the types of receivers: kinds.go. Each type has a file of its name, with its keys and its Sender: *.go
package notify
