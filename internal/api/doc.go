// Package api serves the HTTP API that openapi.json describes.
//
//	O3  The newest page of the list has every execution seen on the change feed, newest
//	    first, and reports the age of that data. Its links lead to older executions.
package api
