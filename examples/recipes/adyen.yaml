# yaml-language-server: $schema=../../handlers.schema.json
# Adyen retains a key of at most 64 characters for at least 7 days, within one region.
# https://docs.adyen.com/development-resources/api-idempotency
# Checked against yaml/CheckoutService-v71.yaml in https://github.com/Adyen/adyen-openapi
# Tested against a local stand-in (make recipes), not against a real service.
- type: adyen.payment
  request:
    url: "${ADYEN_URL}/v71/payments" # https://checkout-test.adyen.com
    headers: { X-API-Key: "${ADYEN_API_KEY}" }
    json: |
      {merchantAccount: "${ADYEN_MERCHANT}", reference: .id[:80], returnUrl: .payload.returnUrl,
       amount: {value: .payload.cents, currency: .payload.currency}, paymentMethod: .payload.method}
  idempotency: { honoured: true, form: uuid, window: 7d, inProgress: 409 }
  response: # a refusal has status 200; a code that is not final, such as Pending, leaves the outcome unknown
    success: '.body.resultCode == "Authorised"'
    rejected: '.body.resultCode | IN("Refused", "Cancelled", "Error")'
    retry: '.status == 422 and (.body.errorCode == "704" or .headers["transient-error"] == "true")' # 704: in progress
  result: /pspReference
