# yaml-language-server: $schema=../../handlers.schema.json
# Adyen retains a key of at most 64 characters for at least 7 days, within one region.
# https://docs.adyen.com/development-resources/api-idempotency
# Tested against a local stand-in (make recipes), not against a real service.
- type: adyen.payment
  request:
    url: "${ADYEN_URL}/v71/payments" # https://checkout-test.adyen.com
    headers: { X-API-Key: "${ADYEN_API_KEY}" }
    json: |
      {merchantAccount: "${ADYEN_MERCHANT}", reference: .id, returnUrl: .payload.returnUrl,
       amount: {value: .payload.cents, currency: .payload.currency}, paymentMethod: .payload.method}
  idempotency: { honoured: true, form: uuid, window: 7d, inProgress: 409 }
  response: # a refusal has status 200
    success: '.body.resultCode == "Authorised"'
    rejected: '.body.resultCode | IN("Refused", "Cancelled")'
    retry: '.status == 422 and .headers["transient-error"] == "true"'
  result: /pspReference
