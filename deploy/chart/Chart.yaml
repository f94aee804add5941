apiVersion: v2
name: cask
description: An S3-compatible, content-addressed object store for small clusters
version: 0.11.0
appVersion: 0.11.0
