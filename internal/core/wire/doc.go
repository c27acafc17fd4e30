// Package wire declares the JSON documents of the HTTP API, for the server, the dashboard and
// package client. openapi.json in package api describes them.
//
// The JSON is an interface: never rename or remove a field of it. Package client exports most types under the same
// name, so a change of their Go fields or methods belongs in the changelog.
//
// For three documents, the server and package client have separate types, because the client's has fewer fields, with
// simpler Go types. The server uses api.View for client.Execution and api.ListPage for client.Page, and parses the
// runAt of a client.Submission itself.
//
// Claims and the registry store Attempt, Call, Sent, StepResolution and WorkerProjection, so a change
// of their JSON is a change of the database format.
package wire
