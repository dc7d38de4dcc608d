// Package progress decides how far a change has come on its way to the clients, and says what is still missing.
//
// It only computes. The API gathers the facts for GET /api/v1/progress, which `rota drain --wait` and the Terraform
// provider ask repeatedly.
//
// # Files
//
//   - One endpoint that enters or leaves the answer: step.go, serving.go, drained.go
//   - Whether a server can be stopped, from the drains of all its endpoints: stop.go
//   - A changed definition, in rota's answer and in each DNS: definition.go, nameservers.go
//   - A number that a check reads: condition.go
package progress
