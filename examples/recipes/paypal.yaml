# yaml-language-server: $schema=../../handlers.schema.json
# PayPal returns the current state for a repeated PayPal-Request-Id. Retention differs by API.
# https://developer.paypal.com/api/rest/reference/idempotency
# Tested against a local stand-in (make recipes), not against a real service.
- type: paypal.capture
  request:
    url: "${PAYPAL_URL}/v2/payments/authorizations/{{ .payload.authorization }}/capture" # https://api-m.paypal.com
    json: '{amount: {value: "\(.payload.amount)", currency_code: .payload.currency}, final_capture: true}'
  auth:
    oauth2: { tokenUrl: "${PAYPAL_URL}/v1/oauth2/token", clientId: "${CLIENT_ID}", clientSecret: "${CLIENT_SECRET}" }
  idempotency: { honoured: true, header: PayPal-Request-Id, form: uuid, window: 6h }
  response: # PENDING matches neither rule, so the request is repeated under the same key
    success: '.body.status == "COMPLETED"'
    rejected: '.body.status | IN("DECLINED", "FAILED")'
  result: /id
