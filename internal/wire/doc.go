// Package wire declares the JSON documents of the HTTP API, for the server, the dashboard and
// package client. openapi.json in package api describes them.
//
// Package client exports each type under the same name, so a field's name and Go type never
// change, a comparable type stays comparable, and a method is public too.
//
// For three documents, the server and package client cannot share a type, because the client was released
// with a subset that has other Go types. The server uses api.View for client.Execution and api.ListPage
// for client.Page, and parses the runAt of a client.Submission itself.
//
// Claims and the registry store Attempt, Call, Sent, StepResolution and WorkerProjection, so a change
// of their JSON is a change of the database format.
package wire
