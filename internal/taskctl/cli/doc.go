// Package cli implements taskctl, the operator's command line.
//
// Commands are registered in root.go. They call the orchestrator through package client
// (api.go), and print and report errors through package command. A command that also works on
// an existing queue selects its queue in target.go, and acts on it through package standalone.
package cli
