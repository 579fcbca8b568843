apiVersion: v2
name: redfleet
description: An operator for highly available Redis and Valkey
version: 0.1.0
kubeVersion: ">=1.30.0-0"
