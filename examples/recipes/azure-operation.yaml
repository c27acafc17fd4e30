# yaml-language-server: $schema=../../handlers.schema.json
# The email API of Azure Communication Services declares no way to repeat a request safely, so the call
# is made at most once. The caller chooses the operation's id, which lets lookup find it after a lost response.
# Replay a failed operation with --new-key, which gives it a new id.
# Checked against stable/2023-03-31/CommunicationServicesEmail.json in https://github.com/Azure/azure-rest-api-specs
# Tested against a local stand-in (make recipes), not against a real service.
- type: email.send
  request:
    url: "${ACS_URL}/emails:send?api-version=2023-03-31"
    headers: { Operation-Id: "{{ .key }}" }
    json: |
      {senderAddress: "${ACS_SENDER}", recipients: {to: [{address: .payload.email}]},
       content: {subject: "Welcome", plainText: "Hello, \(.payload.name)"}}
  auth: # with a managed identity: entra:https://communication.azure.com/.default
    oauth2: { tokenUrl: "${TOKEN_URL}", clientId: "${CLIENT_ID}", clientSecret: "${CLIENT_SECRET}", scopes: ["https://communication.azure.com/.default"] }
  idempotency: { honoured: false, form: uuid }
  poll:
    done: '.body.status == "Succeeded"'
    failed: '.body.status | IN("Failed", "Canceled")'
  lookup: # an error repeats the lookup, so an unfinished operation is not reported as "not found"
    url: "${ACS_URL}/emails/operations/{{ .key }}?api-version=2023-03-31"
    found: |
      if .body.status | IN("Succeeded", "Failed", "Canceled") then .body.status == "Succeeded"
      else error("the email is still being sent") end
  result: /id
