// Package overview finds what needs a person in an existing queue or subscription, for the dashboard and the console's
// API. A [Board] reads each figure in the background, and all viewers share the result.
package overview
