apiVersion: v2
name: kafka-relay
description: A relay that sends the committed transactions of a PostgreSQL database to Apache Kafka exactly once
type: application
version: 3.0.0
appVersion: "3.0"
kubeVersion: ">=1.25.0-0"
keywords: [postgresql, kafka, cdc]
