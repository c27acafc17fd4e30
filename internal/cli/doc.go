// Package cli implements taskctl, the operator's command line.
//
// Each command is a file in this directory and a line in root.go. A command returns
// its error with what to do next (errors.go), prints through output.go, reaches the
// orchestrator's API through api.go, and Service Bus and Cosmos DB through app.
package cli
