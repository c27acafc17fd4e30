{{- define "worker.selector" -}}
{app.kubernetes.io/name: oneeffect-worker, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "worker.serviceAccount" -}}
{{ .Values.identity.serviceAccount | default .Release.Name | quote }}
{{- end }}

{{/* Not empty if the worker is stopped. With --reuse-values, stop may be missing. */}}
{{- define "worker.stopped" -}}
{{ if ne (.Values.stop | default "none") "none" }}true{{ end }}
{{- end }}

{{/* A scalar as text. toString would give a large number an exponent. */}}
{{- define "worker.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* A pod's labels or annotations: the chart's own, and the user's from the named setting. */}}
{{- define "worker.metadata" -}}
{{- range $key, $value := index .values .setting }}
{{- $text := include "worker.text" $value }}
{{- if and (hasKey $.own $key) (ne (get $.own $key) $text) }}{{ fail (printf "the chart sets %s: remove it from %s" $key $.setting) }}{{ end }}
{{- $_ := set $.own $key $text }}
{{- end }}
{{- toJson .own }}
{{- end }}

{{/* All pods meet the restricted Pod Security Standard. */}}
{{- define "worker.pod" -}}
automountServiceAccountToken: false
# A Service named oneeffect would add ONEEFFECT_ variables, which the worker rejects.
enableServiceLinks: false
securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
{{- end }}

{{- define "worker.containerSecurity" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* secondSource as the metadata of a KEDA trigger. */}}
{{- define "worker.secondSource" -}}
{{- $path := split "/" (.Values.secondSource | default "") }}
{{- $name := replace "~" "/" $path._0 }}
{{- if $path._1 }}{{ dict "topicName" $name "subscriptionName" $path._1 | toJson }}{{ else if $name }}{{ dict "queueName" $name | toJson }}{{ end }}
{{- end }}

{{/* The variables that the chart derives from its values. Empty ones are omitted later. */}}
{{- define "worker.variables" -}}
AZURE_TOKEN_CREDENTIALS: WorkloadIdentityCredential
GOMEMLIMIT: {{ div (mul .Values.memoryMiB 9) 10 }}MiB
ONEEFFECT_WORKER_SERVICEBUS_NAMESPACE: {{ toJson .Values.serviceBusHost }}
ONEEFFECT_WORKER_COSMOS_ENDPOINT: {{ toJson .Values.cosmosEndpoint }}
ONEEFFECT_WORKER_COSMOS_DATABASE: {{ toJson .Values.database }}
ONEEFFECT_WORKER_PROBES: 0.0.0.0:8086
ONEEFFECT_WORKER_QUEUE: {{ toJson .Values.queue }}
ONEEFFECT_WORKER_TOPIC: {{ toJson .Values.topic }}
ONEEFFECT_WORKER_SUBSCRIPTION: {{ toJson .Values.subscription }}
ONEEFFECT_WORKER_RETRY_QUEUE: {{ toJson .Values.retryQueue }}
ONEEFFECT_WORKER_FORMAT: {{ toJson .Values.format }}
ONEEFFECT_WORKER_KEY: {{ toJson .Values.key }}
ONEEFFECT_WORKER_TYPE: {{ toJson .Values.type }}
ONEEFFECT_WORKER_TYPE_FROM: {{ toJson .Values.typeFrom }}
ONEEFFECT_WORKER_SEND_TO: {{ join "," .Values.sendTo | toJson }}
ONEEFFECT_WORKER_GRACE: "{{ with int .Values.graceSeconds }}{{ . }}s{{ end }}"
ONEEFFECT_WORKER_HANDLERS: "{{ if .Values.handlers }}/etc/oneeffect/handlers.yaml{{ end }}"
{{- /* Without their settings, the next names are free for use in variables. */}}
{{- with .Values.forget }}
ONEEFFECT_WORKER_FORGET: {{ toJson . }}
{{- end }}
{{- with .Values.eventsTopic }}
ONEEFFECT_WORKER_EVENTS_TOPIC: {{ toJson . }}
{{- end }}
{{- with .Values.httpPort }}
PORT: {{ int . | quote }}
{{- end }}
{{- with include "worker.secondSource" . | fromYaml }}
SECOND_QUEUE: {{ toJson .queueName }}
SECOND_TOPIC: {{ toJson .topicName }}
SECOND_SUBSCRIPTION: {{ toJson .subscriptionName }}
SECOND_RETRY_QUEUE: {{ toJson $.Values.secondRetryQueue }}
{{- end }}
{{- with .Values.telemetry }}
{{- if or .endpoint .connectionString }}
OTEL_EXPORTER_OTLP_ENDPOINT: {{ .endpoint | default (printf "http://%s-collector:4318" $.Release.Name) | toJson }}
OTEL_EXPORTER_OTLP_PROTOCOL: http/protobuf
OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE: delta
# The alerts expect the cloud role oneeffect.worker.
OTEL_RESOURCE_ATTRIBUTES: {{ list $.Values.variables.OTEL_RESOURCE_ATTRIBUTES "service.namespace=oneeffect" | compact | join "," | toJson }}
OTEL_ONEEFFECT_CONSOLE: {{ .console | default "fallback" }}
OTEL_TRACES_SAMPLER: parentbased_traceidratio
OTEL_TRACES_SAMPLER_ARG: {{ quote .sampleRatio }}
{{- end }}
{{- end }}
{{- end }}
