#!/bin/sh
# Makes buckets with object lock and versioning, and removes one.
mc mb --with-lock it/versions it/versions-gone
mc version enable it/versions >&3
mc cp seed/index.html it/versions-gone
mc rb it/versions-gone
mc rb --force it/versions-gone it/absent
