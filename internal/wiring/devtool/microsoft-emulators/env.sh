# Source this file to connect oneeffect to the emulators of compose.yaml. Their keys are public.
export SERVICEBUS_CONNECTION_STRING='Endpoint=sb://127.0.0.1:5672;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true'
export COSMOS_KEY='C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=='
export ONEEFFECT_WORKER_COSMOS_ENDPOINT=http://127.0.0.1:8081
export ONEEFFECT_ORCHESTRATOR_COSMOS_ENDPOINT=http://127.0.0.1:8081
export ONEEFFECT_PROJECTOR_COSMOS_ENDPOINT=http://127.0.0.1:8081
export ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=http://127.0.0.1:8081

# The demo API that the sample handlers call.
export CRM_URL=http://127.0.0.1:8082
export PRINT_URL=http://127.0.0.1:8082
