#!/bin/sh
# Mirrors a folder up and down.
mc mb -p it/site
mc cp seed/index.html it/site/stale
mc mirror --overwrite --remove --exclude '.git*' seed it/site
mc mirror it/site/css down
cat down/* >&3
