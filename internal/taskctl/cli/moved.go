package cli

// movedCommands has the advice for a command of release 0.8.0 that taskctl lacks.
var movedCommands = map[string]string{
	"evidence":   `in a checkout of oneeffect, run "make build", and then "bin/local evidence" with the same arguments`,
	"drill":      `in a checkout of oneeffect, run "make build", and then "bin/local drill" with the same arguments`,
	"standalone": "use dead-letters, resolve or get, with --queue; pass a dead letter's ID as --sequence",
}
