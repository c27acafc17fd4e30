package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

// chartBase has the Helm values that every installation of the chart needs.
const chartBase = `
image: oneeffect/worker
serviceBusHost: sb-example.servicebus.windows.net
cosmosEndpoint: https://cosmos-example.documents.azure.com:443/
identity: {clientId: 00000000-0000-0000-0000-000000000001}
scaling: {clientId: 00000000-0000-0000-0000-000000000002}
`

// chartExamples are arguments of helm's --set. Together they render every part of the chart.
var chartExamples = []string{
	"queue=tasks,format=task,scaling.keda=false,telemetry.endpoint=http://collector:4318,graceSeconds=300,nodeSelector.pool=work",
	"topic=shop,subscription=shipping,retryQueue=retry,format=json,key=.body.id,handlers=[],variables.PAY_URL=https://pay.example," +
		"secretVariables.PAY_KEY.name=pay,secretVariables.PAY_KEY.key=key,telemetry.connectionString=InstrumentationKey=0," +
		"keyVault.name=kv,keyVault.tenantId=00000000-0000-0000-0000-000000000003,keyVault.secrets.MAIL_KEY=mail",
	"topic=shop,subscription=shipping,format=cloudevents,scaling.minReplicas=0,stop=workers," +
		"sendTo={invoices},args={-slots,4},podLabels.team=shop,podAnnotations.scrape=true",
	"queue=orders,format=json,forget=2160h,eventsTopic=done,httpPort=8080,secondSource=shop~eu/billing,secondRetryQueue=later,console.enabled=true," +
		"console.image=oneeffect/taskctl,console.clientId=00000000-0000-0000-0000-000000000004,console.oidcIssuer=https://issuer.example," +
		"console.oidcAudience=app,console.oidcClient=app,console.oidcScope=app/.default,console.pageUrl=https://console.example," +
		"console.oidcClientSecret.name=sign-in,console.oidcClientSecret.key=secret",
}

// renderChart runs helm template with a values file's contents and further arguments.
func (r *report) renderChart(ctx context.Context, values string, args ...string) ([]byte, error) {
	command, err := helm.command(ctx, append([]string{"template", "shipping", filepath.Join(r.root, "infra", "chart"), "--values=-"}, args...)...)
	if err != nil {
		return nil, err
	}
	var stderr strings.Builder
	command.Stdin, command.Stderr = strings.NewReader(values), &stderr
	rendered, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("helm template: %w\n%s", err, &stderr)
	}
	return rendered, nil
}

// chart renders the Helm chart with each of chartExamples, and validates every Kubernetes object against its
// schema.
func (r *report) chart(ctx context.Context, _ io.Writer) error {
	folder, schemasErr := schemas(ctx, r.cache)
	files, filesErr := filepath.Glob(filepath.Join(r.root, "infra", "chart", "templates", "*"))
	if err := errors.Join(schemasErr, filesErr); err != nil {
		return err
	}
	for _, file := range files {
		r.file(r.relative(file))
	}
	for _, example := range chartExamples {
		rendered, err := r.renderChart(ctx, chartBase, "--set", example)
		if err != nil {
			return err
		}
		if err := r.valid("infra/chart", rendered, folder); err != nil {
			return err
		}
	}
	return nil
}
