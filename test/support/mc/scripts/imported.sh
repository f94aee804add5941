#!/bin/sh
# Imports lifecycle rules, and subscribes a webhook.
mc mb -p it/imported
echo '{"Rules": [{"Id": "all", "Status": "Enabled", "Expiration": {"Days": 2}}]}' | mc ilm import it/imported
mc event add it/imported arn:minio:sqs::HOOK:webhook --event put,delete --suffix .jpg
mc event list it/imported >&3
