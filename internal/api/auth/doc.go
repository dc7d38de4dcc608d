// Package auth finds out who sends a request to the API, and whether the route is open to that caller. Whoever may open
// the unix socket is trusted, as the file's permissions say. Over TCP a bearer token, the session of a browser or
// the headers of a trusted proxy decide, and what no rule allows is refused. The reasons are in ../DESIGN.md, and the
// tests of internal/api try the rules with whole requests.
//
// # Files
//
//   - Roles, tokens and the checks of a request: gate.go, names.go, sender.go
//   - Replacing tokens and certificates: admission.go
//   - Browsers: sessions.go, logins.go
//   - People whom a reverse proxy has signed in: proxy.go
//   - Wrong tokens: guesses.go, ratelimit.go
package auth
