// Package identity tests deployments that could make a task run twice: other flags, another source, namespace or
// account, and a missing claim. It has only tests.
package identity
