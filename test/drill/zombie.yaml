# Handlers of the zombie drill's worker. The sample handlers.yaml has the same types.
- type: customer.create
  request: { url: "${CRM_URL}/customers", timeout: 6s }
  idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 8, backoff: 1s..2s }
- type: letter.print
  request: { url: "${PRINT_URL}/letters", timeout: 6s }
  idempotency: { honoured: false }
  result: /id
