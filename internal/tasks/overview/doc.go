// Package overview decides whether an existing queue or subscription needs a person. [Conditions] is the one list of
// reasons, for the dashboard, the console's API and taskctl doctor, and it names the alerts that correspond to each.
// A [Board] runs the searches in the background, and all viewers share the results.
//
// To add a condition, add a row to Conditions and to the table in docs/reference/console.md. If it needs new facts,
// add a search too. Every front end then shows its issues.
package overview
