# yaml-language-server: $schema=../../handlers.schema.json
# PayPal returns the current state for a repeated PayPal-Request-Id. The Payments API retains a key for 45 days,
# and other APIs for as little as 6 hours, which is the window here.
# https://developer.paypal.com/api/rest/reference/idempotency
# Checked against openapi/payments_payment_v2.json in https://github.com/paypal/paypal-rest-api-specifications
# Tested against a local stand-in (make recipes), not against a real service.
- type: paypal.capture
  request:
    url: "${PAYPAL_URL}/v2/payments/authorizations/{{ .payload.authorization }}/capture" # https://api-m.paypal.com
    json: '{amount: {value: "\(.payload.amount)", currency_code: .payload.currency}, final_capture: true}'
  auth:
    oauth2: { tokenUrl: "${PAYPAL_URL}/v1/oauth2/token", clientId: "${CLIENT_ID}", clientSecret: "${CLIENT_SECRET}" }
  idempotency: { honoured: true, header: PayPal-Request-Id, form: uuid, window: 6h, inProgress: 409 }
  response: # PENDING matches neither rule, so the request is repeated under the same key
    success: '.body.status | IN("COMPLETED", "PARTIALLY_REFUNDED", "REFUNDED")'
    rejected: '.body.status | IN("DECLINED", "FAILED")'
  result: /id
