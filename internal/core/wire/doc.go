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
// Claims store their own counterparts of Attempt, Call, Erasure, Sent and StepResolution, which package tasks converts.
// The registry stores WorkerProjection itself, so a change of its JSON is a change of the database format.
package wire
