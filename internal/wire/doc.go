// Package wire declares the JSON documents of the HTTP API, for the server, the dashboard and
// package client. openapi.json in package api describes them.
//
// Package client exports each type under the same name, so a field's name and Go type never
// change, a comparable type stays comparable, and a method is public too.
package wire
