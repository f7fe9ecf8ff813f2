apiVersion: v2
name: hansom
description: A cluster that dispatches rides
type: application
# packaging/build sets both to the version in Cargo.toml.
version: 0.0.0
appVersion: 0.0.0
