//go:build oneeffect_noexporters

package telemetry

import "context"

// startExporters starts nothing, because this build has no exporters. It records which were requested, for
// WarnOfMissingExporters.
func (p *Providers) startExporters(_ context.Context, _ Options, requested []export) error {
	p.missing = requested
	return nil
}
