# yaml-language-server: $schema=../../handlers.schema.json
# Square takes a key of at most 45 characters in the body. It states no retention: the window is an assumption.
# Checked against CreatePaymentRequest in oas_sdk.json, in https://github.com/square/connect-api-specification
# Tested against a local stand-in (make recipes), not against a real service.
- type: square.payment
  request:
    url: "${SQUARE_URL}/v2/payments" # https://connect.squareup.com
    json: '{source_id: .payload.source, amount_money: {amount: .payload.cents, currency: .payload.currency}}'
  auth: env:SQUARE_ACCESS_TOKEN
  idempotency: { honoured: true, bodyField: /idempotency_key, form: uuid, window: 1h }
  response: # PENDING matches neither rule, so the request is repeated under the same key
    success: '.body.payment.status | IN("APPROVED", "COMPLETED")'
    rejected: '.body.payment.status | IN("FAILED", "CANCELED")'
  result: /payment/id
  retry: { attempts: 40, backoff: 2s..1m } # about 35 minutes, to fit in the window
