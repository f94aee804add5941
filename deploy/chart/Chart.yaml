apiVersion: v2
name: cask
description: An object store that speaks S3, and can take any bucket back in time
version: 0.6.0
appVersion: 0.6.0
