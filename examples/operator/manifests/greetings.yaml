apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: greetings.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Greeting, plural: greetings}
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns:
        - {name: Message, type: string, jsonPath: .status.message}
        - {name: Replica, type: string, jsonPath: .status.replica}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [name]
              properties:
                name: {type: string}
            status: {type: object, x-kubernetes-preserve-unknown-fields: true}
