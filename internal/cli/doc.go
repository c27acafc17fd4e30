// Package cli implements taskctl, the operator's command line.
//
// Commands are registered in root.go. They call the orchestrator through package client
// (api.go), and print and report errors through package command. Package drill has the
// commands that test a deployment.
package cli
