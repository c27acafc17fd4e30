// Package cli implements taskctl, the operator's command line.
//
// Commands are registered in root.go. They call the orchestrator through package client
// (api.go), and print and report errors through package command. A command that also works on
// an existing queue has a target (target.go), and uses package standalone there. Package drill
// has the commands that test a deployment.
package cli
