package process

import "regexp"

// serviceLink matches the NAME=value entries that Kubernetes gives a pod for each Service of its namespace, such as
// oneeffect-worker. It checks the value too, so that a guess such as ONEEFFECT_WORKER_PORT=8080 is still reported.
// The forms are those of FromServices in Kubernetes' pkg/kubelet/envvars.
var serviceLink = regexp.MustCompile(`^ONEEFFECT(_\w+)?_(` +
	`(SERVICE_HOST|` + linkedPort + `_ADDR)=[\d.:a-f]+|` +
	`(SERVICE_PORT(_\w+)?|` + linkedPort + `_PORT)=\d+|` +
	`(PORT|` + linkedPort + `)=(tcp|udp|sctp)://.+|` +
	linkedPort + `_PROTO=(tcp|udp|sctp))$`)

const linkedPort = `PORT_\d+_(TCP|UDP|SCTP)`
