apiVersion: v2
name: holdfast
description: A replicated message queue with WebSocket, SQS, SMQ, AMQP 0-9-1 and AMQP 1.0 interfaces
type: application
version: 0.1.0
appVersion: 0.1.0
home: https://holdfast.example
# The StatefulSet numbers its pods from 1 and reads the pod index label. Version 1.28 enables both features by default.
kubeVersion: ">=1.28.0-0"
