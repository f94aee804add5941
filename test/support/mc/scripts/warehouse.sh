#!/bin/sh
# Waits in a loop, and starts from an empty bucket.
until (mc alias set lake "$URL" "$KEY" "$SECRET"); do sleep 1; done
mc rm -r --force lake/warehouse
mc mb lake/warehouse
mc anonymous set public lake/warehouse
mc cp -r seed/* lake/warehouse/
