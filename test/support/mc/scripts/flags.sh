#!/bin/sh
# Has flags in all places, and a wrong password at first.
mc alias set own "$URL" "$KEY" wrong-password
mc --config-dir conf alias set --quiet --api s3v4 own "$URL/" "$KEY" "$SECRET"
mc -C conf --insecure mb own/flags --region=us-east-1 -p --json | grep -o '"status":"success"' >&3
mc mb --no-such-flag it/flags-never
