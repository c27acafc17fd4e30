// Package wire declares the JSON documents of the HTTP API, for the server, the dashboard and
// package client. openapi.json in package api describes them.
//
// Package client exports each type under the same name, so a field's name and Go type never
// change, a comparable type stays comparable, and a method is public too.
//
// Three documents cannot have one type, because package client was released with a subset that has other
// Go types: Execution and Page are api.View and api.ListPage, and the API parses a Submission's runAt itself.
//
// Claims and the registry store Attempt, Call, Sent, StepResolution and WorkerProjection, so a change
// of their JSON is a change of the database format.
package wire
