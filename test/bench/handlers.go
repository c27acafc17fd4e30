package main

// handlers declares a YAML handler for each task type. They call the downstream emulator.
const handlers = `
- type: ` + taskType + `
  request: { method: POST, url: "${CRM_URL}/customers", timeout: 20s }
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 8, backoff: 2s..5m }
- type: ` + keylessType + `
  request: { url: "${CRM_URL}/letters", timeout: 20s }
  idempotency: { honoured: false }
- type: ` + stepsType + `
  steps:
    - name: invoice
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: address
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: contract
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
- type: ` + mixedType + `
  steps:
    - name: customer
      request: { url: "${CRM_URL}/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h }
    - name: letter
      request: { url: "${CRM_URL}/letters", timeout: 10s }
      idempotency: { honoured: false }
`
